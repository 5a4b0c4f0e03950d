package io.pulsemq.spring;

import io.pulsemq.MqException;
import io.pulsemq.admin.Admin;
import io.pulsemq.admin.NewQueue;
import io.pulsemq.admin.NewTopic;
import io.pulsemq.internal.Backoff;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.Loop;
import io.pulsemq.protocol.Code;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.jspecify.annotations.Nullable;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.util.Assert;

/**
 * Creates the application's declared topics and queues before listeners start. It logs a warning if
 * an existing topic differs from its declaration, and fails if that topic is a queue's. It adds a
 * queue's missing dead-letter topic, and applies the declared settings of a queue group.
 */
public class MqAdmin implements SmartInitializingSingleton, DisposableBean {
  private static final Log LOG = LogFactory.getLog(MqAdmin.class);
  private static final String DEAD_LETTER_TOPIC = "dead.letter.topic";

  private final Admin admin;
  private final Map<String, NewTopic> topics = new LinkedHashMap<>();
  private final List<NewQueue> queues;
  private final boolean failFast;
  private volatile @Nullable Thread retrying;

  /** Creates an instance without queues. */
  public MqAdmin(Admin admin, List<NewTopic> topics, boolean failFast) {
    this(admin, topics, List.of(), failFast);
  }

  /**
   * Creates an instance. If {@code failFast} is false, an unreachable broker does not fail startup,
   * and the topics and queues are created in the background once it is up.
   */
  public MqAdmin(Admin admin, List<NewTopic> topics, List<NewQueue> queues, boolean failFast) {
    this.admin = admin;
    this.queues = List.copyOf(queues);
    this.failFast = failFast;
    for (NewTopic topic : topics) {
      this.topics.put(topic.name(), topic);
    }
    Map<String, NewQueue> groups = new HashMap<>();
    for (NewQueue queue : queues) {
      this.topics.merge(queue.topic().name(), queue.topic(), MqAdmin::merge);
      Assert.isTrue(
          groups.computeIfAbsent(queue.group(), name -> queue).settings().equals(queue.settings()),
          "queue group '" + queue.group() + "' is declared with different settings: use the same");
    }
  }

  /** Lets a queue refer by name to a topic that is defined elsewhere. */
  private static NewTopic merge(NewTopic first, NewTopic second) {
    var nameOnly = new NewTopic(first.name(), 0);
    if (first.equals(nameOnly)) {
      return second;
    }
    Assert.isTrue(
        second.equals(nameOnly) || second.equals(first),
        "topic '" + first.name() + "' has two definitions: keep one, and use its name elsewhere");
    return first;
  }

  @Override
  public void afterSingletonsInstantiated() {
    try {
      initialize();
    } catch (MqException e) {
      if (failFast || !e.retriable()) {
        throw e;
      }
      LOG.warn(e.getMessage() + "; cannot create topics " + topics.keySet() + " yet");
      admin.declarations().pendingTopics().addAll(topics.keySet());
      queues.forEach(queue -> admin.declarations().pendingGroups().add(queue.group()));
      Thread thread = Loop.threads("declare").newThread(() -> retry(e));
      retrying = thread;
      thread.start();
    }
  }

  /** Retries rejections too, because a new cluster may still lack its nodes or users. */
  private void retry(MqException first) {
    Backoff backoff = Backoff.reconnect();
    MqException last = first;
    Set<Object> done = new HashSet<>();
    while (retrying != null && last.kind() != MqException.Kind.CLOSED) {
      try {
        Deadline.after(backoff.next(last)).sleep();
        new Pass(done).run();
        LOG.info("the declared topics " + topics.keySet() + " are ready");
        return;
      } catch (MqException e) {
        if (retrying != null && !e.retriable() && !e.getMessage().equals(last.getMessage())) {
          LOG.error(e.getMessage() + "; still trying to create topics " + topics.keySet());
        }
        last = e;
      }
    }
  }

  /** Stops creating topics in the background. */
  @Override
  public void destroy() {
    Thread thread = retrying;
    retrying = null;
    if (thread != null) {
      thread.interrupt();
    }
  }

  /** Creates the declared topics and queues that do not exist yet, and configures the queues. */
  public void initialize() {
    if (!topics.isEmpty()) {
      new Pass(new HashSet<>()).run();
    }
  }

  private void warnIfDifferent(String name) {
    String differences = topics.get(name).differencesFrom(admin.describeTopic(name));
    if (!differences.isEmpty()) {
      LOG.warn("topic '" + name + "' already exists and was not changed: " + differences);
    }
  }

  private void create(NewTopic topic) {
    try {
      admin.createTopic(topic);
    } catch (MqException e) {
      if (e.code() != Code.TOPIC_EXISTS) {
        throw new MqException("cannot create topic '" + topic.name() + "'", e);
      }
    }
  }

  /** One attempt at all declarations. A rejected one blocks only those that depend on it. */
  private final class Pass {
    private final Set<String> existing = new HashSet<>(admin.knownTopics());
    private final Set<String> visited = new HashSet<>();
    private final Set<String> failed = new HashSet<>();
    private final List<MqException> rejections = new ArrayList<>();

    /** The declarations that succeeded. Repeating one would undo an operator's changes. */
    private final Set<Object> done;

    Pass(Set<Object> done) {
      this.done = done;
    }

    void run() {
      // Queues come first, because another topic may use one of their dead-letter topics.
      queues.forEach(queue -> declare(queue.topic().name()));
      topics.keySet().forEach(this::declare);
      if (!rejections.isEmpty()) {
        throw rejections.get(0);
      }
    }

    /** Returns false if the topic or one of its queues could not be declared. */
    private boolean declare(@Nullable String name) {
      NewTopic topic = topics.get(name);
      if (topic != null && visited.add(name)) {
        // A dead-letter topic has to exist before a topic names it.
        if (declare(topic.settings().get(DEAD_LETTER_TOPIC)) && declareWithQueues(topic)) {
          admin.declarations().pendingTopics().remove(name);
        } else {
          failed.add(name);
        }
      }
      return !failed.contains(name);
    }

    private boolean declareWithQueues(NewTopic topic) {
      String name = topic.name();
      List<NewQueue> ofTopic = queues.stream().filter(q -> q.topic().name().equals(name)).toList();
      if (ofTopic.isEmpty()) {
        return once(
            topic, existing.contains(name) ? () -> warnIfDifferent(name) : () -> create(topic));
      }
      boolean all = true;
      for (NewQueue queue : ofTopic) {
        all &=
            declare(name + ".dead")
                && declare(queue.settings().get(DEAD_LETTER_TOPIC))
                && once(queue, () -> declareQueue(topic, queue));
      }
      return all;
    }

    private void declareQueue(NewTopic topic, NewQueue queue) {
      try {
        admin.declareQueue(new NewQueue(topic, queue.group(), queue.settings()));
      } catch (MqException e) {
        throw new MqException("cannot declare queue group '" + queue.group() + "'", e);
      }
    }

    private boolean once(Object declaration, Runnable step) {
      try {
        if (!done.contains(declaration)) {
          step.run();
          done.add(declaration);
        }
        return true;
      } catch (MqException e) {
        if (failFast || e.retriable() || Thread.currentThread().isInterrupted()) {
          throw e;
        }
        rejections.add(e);
        return false;
      }
    }
  }
}

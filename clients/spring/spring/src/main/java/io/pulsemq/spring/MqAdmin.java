package io.pulsemq.spring;

import io.pulsemq.MqException;
import io.pulsemq.admin.Admin;
import io.pulsemq.admin.NewTopic;
import io.pulsemq.protocol.Code;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.jspecify.annotations.Nullable;
import org.springframework.beans.factory.SmartInitializingSingleton;

/**
 * Creates the application's declared topics before listeners start. It never changes an existing
 * topic, but logs a warning if one differs from its declaration.
 */
public class MqAdmin implements SmartInitializingSingleton {
  private static final Log LOG = LogFactory.getLog(MqAdmin.class);

  private final Admin admin;
  private final Map<String, NewTopic> topics = new LinkedHashMap<>();
  private final boolean failFast;

  /**
   * Creates an instance. If {@code failFast} is false, an unreachable broker does not fail startup.
   */
  public MqAdmin(Admin admin, List<NewTopic> topics, boolean failFast) {
    this.admin = admin;
    this.failFast = failFast;
    for (NewTopic topic : topics) {
      this.topics.put(topic.name(), topic);
    }
  }

  @Override
  public void afterSingletonsInstantiated() {
    try {
      initialize();
    } catch (MqException e) {
      if (failFast || !e.retriable()) {
        throw e;
      }
      LOG.warn(e.getMessage() + "; cannot create topics " + topics.keySet());
    }
  }

  /** Creates the declared topics that do not exist yet. */
  public void initialize() {
    if (!topics.isEmpty()) {
      Set<String> done = new HashSet<>(admin.topics());
      done.stream().filter(topics::containsKey).forEach(this::warnIfDifferent);
      topics.keySet().forEach(name -> create(name, done));
    }
  }

  private void warnIfDifferent(String name) {
    String differences = topics.get(name).differencesFrom(admin.describeTopic(name));
    if (!differences.isEmpty()) {
      LOG.warn("topic '" + name + "' already exists and was not changed: " + differences);
    }
  }

  private void create(@Nullable String name, Set<String> done) {
    NewTopic topic = topics.get(name);
    if (topic == null || !done.add(topic.name())) {
      return;
    }
    // A dead-letter topic has to exist before a topic names it.
    create(topic.settings().get("dead.letter.topic"), done);
    try {
      admin.createTopic(topic);
    } catch (MqException e) {
      if (e.code() != Code.TOPIC_EXISTS) {
        throw new MqException("cannot create topic '" + name + "'", e);
      }
    }
  }
}

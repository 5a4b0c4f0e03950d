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

/** Creates the topics that an application declares, before listeners start. It changes none. */
public class MqAdmin implements SmartInitializingSingleton {
  private static final Log LOG = LogFactory.getLog(MqAdmin.class);

  private final Admin admin;
  private final Map<String, NewTopic> topics = new LinkedHashMap<>();
  private final boolean failFast;

  /** Without {@code failFast}, a broker that cannot be reached does not stop the start. */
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
      LOG.warn("could not create the topics " + topics.keySet() + ": " + e.getMessage());
    }
  }

  /** Creates those that are missing. */
  public void initialize() {
    if (!topics.isEmpty()) {
      Set<String> done = new HashSet<>(admin.topics());
      topics.keySet().forEach(name -> create(name, done));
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

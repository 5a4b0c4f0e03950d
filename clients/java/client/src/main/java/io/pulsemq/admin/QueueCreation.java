package io.pulsemq.admin;

import io.pulsemq.MqException;
import io.pulsemq.internal.ClientLogger;
import io.pulsemq.internal.Cluster;
import io.pulsemq.protocol.Code;
import io.pulsemq.queue.GroupStarter;
import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.util.Arrays;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;

/** The steps of {@link Admin#createQueue}. Each step can be repeated after a failure. */
record QueueCreation(
    Cluster cluster, Admin admin, NewTopic topic, String group, Map<String, String> groupSettings) {
  private static final String DEAD_LETTER_TOPIC = "dead.letter.topic";
  private static final String GROUPS = "queue.groups";
  private static final Logger LOG = ClientLogger.of(Admin.class);

  void run(boolean update) {
    tolerate(Code.UNKNOWN_GROUP, this::requireQueueGroup);
    if (topic.name().equals(deadLetterTopic())) {
      throw new IllegalArgumentException(
          "topic '" + topic.name() + "' cannot be its own dead-letter topic");
    }
    // Look first, so that an existing queue needs no permission to create topics.
    boolean created = !exists(topic.name()) && tolerate(Code.TOPIC_EXISTS, this::createTopics);
    TopicInfo existing = admin.describeTopic(topic.name());
    if (!created) {
      complete(existing, update);
    }
    if (!topic.settings().containsKey(GROUPS)
        && listWithGroup(existing).isPresent()
        && startedPartitions() == 0) {
      admin.updateSetting(topic.name(), GROUPS, this::listWithGroup);
    }
    if (!groupSettings.isEmpty()) {
      configureGroup(existing.replicas());
    }
    cluster.declarations().pendingGroups().remove(group);
    int partitions = existing.partitions();
    GroupStarter.start(
        cluster, group, topic.name(), admin.deadline(), () -> startedPartitions() >= partitions);
  }

  /** Compares an existing topic before it changes anything, and adds a dead-letter topic. */
  private void complete(TopicInfo existing, boolean update) {
    // A mirror gets its settings from its source.
    boolean incomplete =
        lacksDeadLetterTopic(existing)
            && !deadLetterTopic().isEmpty()
            && !"true".equals(existing.settings().get("mirror"));
    Map<String, String> changed = topic.changedSettings(existing);
    if (incomplete) {
      changed.remove(DEAD_LETTER_TOPIC);
    }
    String differences = with(update ? Map.of() : changed).differencesFrom(existing);
    if (!differences.isEmpty()) {
      throw new MqException(
          Code.TOPIC_EXISTS,
          "topic '%s' already exists, and %s%s"
              .formatted(
                  topic.name(),
                  differences,
                  update || changed.isEmpty() ? "" : "; createOrUpdateQueue applies settings"));
    }
    if (!changed.isEmpty()) {
      ensureDeadLetterTopic(changed.getOrDefault(DEAD_LETTER_TOPIC, ""), existing.replicas());
      admin.alterTopic(topic.name(), changed);
    }
    if (incomplete) {
      ensureDeadLetterTopic(deadLetterTopic(), existing.replicas());
      admin.updateSetting(
          topic.name(),
          DEAD_LETTER_TOPIC,
          current -> Optional.of(deadLetterTopic()).filter(name -> lacksDeadLetterTopic(current)));
    }
  }

  /** Returns the name of the topic's dead-letter topic. It is empty if the caller wants none. */
  private String deadLetterTopic() {
    return topic.settings().getOrDefault(DEAD_LETTER_TOPIC, topic.name() + ".dead");
  }

  private static boolean lacksDeadLetterTopic(TopicInfo current) {
    return current.settings().getOrDefault(DEAD_LETTER_TOPIC, "").isEmpty();
  }

  private boolean exists(String name) {
    return tolerate(Code.UNKNOWN_TOPIC, () -> admin.describeTopic(name));
  }

  /** Returns the topic's queue.groups with the group added, or nothing if the group may start. */
  private Optional<String> listWithGroup(TopicInfo current) {
    String list = current.settings().getOrDefault(GROUPS, "");
    boolean mayStart =
        list.isEmpty()
            || "true".equals(current.settings().get("mirror"))
            || Arrays.stream(list.split(",")).map(String::strip).anyMatch(group::equals);
    return mayStart ? Optional.empty() : Optional.of(list + "," + group);
  }

  private void requireQueueGroup() {
    if (!admin.describeGroup(group).queue()) {
      throw new MqException(
          Code.GROUP_KIND_MISMATCH,
          "group '" + group + "' is a consumer group: choose another name for the queue group");
    }
  }

  private void createTopics() {
    Map<String, String> settings = new HashMap<>(topic.settings());
    settings.putIfAbsent("queue.max.deliveries", "10");
    settings.putIfAbsent("queue.backoff.ms", "1s,10s,1m,5m,15m,1h");
    String dead = deadLetterTopic();
    // Validate first, so that a wrong setting leaves no dead-letter topic behind.
    settings.remove(DEAD_LETTER_TOPIC);
    admin.createTopic(with(settings), true);
    // A cluster rejects these defaults if its feature level is too low.
    Map<String, String> newerDefaults =
        Map.ofEntries(
            Map.entry("queue.backoff.jitter.percent", "20"),
            Map.entry("retention.unfinished", "reject-producers"),
            Map.entry(GROUPS, group));
    newerDefaults.forEach(
        (key, value) -> {
          if (settings.putIfAbsent(key, value) == null
              && !tolerate(Code.INVALID_CONFIG, () -> admin.createTopic(with(settings), true))) {
            settings.remove(key);
          }
        });
    if (!dead.isEmpty()) {
      createDeadLetterTopic(dead, topic.replicas());
      settings.put(DEAD_LETTER_TOPIC, dead);
    }
    admin.createTopic(with(settings));
  }

  private void ensureDeadLetterTopic(String name, int replicas) {
    if (!name.isEmpty() && !exists(name)) {
      createDeadLetterTopic(name, replicas);
    }
  }

  private void createDeadLetterTopic(String name, int replicas) {
    var deadLetters = new NewTopic(name, 1, replicas, Map.of("retention.ms", "30d"));
    tolerate(Code.TOPIC_EXISTS, () -> admin.createTopic(deadLetters));
  }

  private void configureGroup(int replicas) {
    Map<String, String> changed = NewTopic.changedSettings(groupSettings, admin.queueConfig(group));
    if (changed.isEmpty()) {
      return;
    }
    String dead = changed.getOrDefault(DEAD_LETTER_TOPIC, "");
    if (!dead.equals("@topic")) {
      ensureDeadLetterTopic(dead, replicas);
    }
    if (changed.containsKey("filter")) {
      // A new filter resets this setting.
      changed.computeIfAbsent("filter.backlog", groupSettings::get);
    }
    admin.alterQueue(group, changed);
    LOG.log(Level.INFO, "applied the declared settings {0} to queue group {1}", changed, group);
  }

  private NewTopic with(Map<String, String> settings) {
    return new NewTopic(topic.name(), topic.partitions(), topic.replicas(), settings);
  }

  private long startedPartitions() {
    try {
      return admin.describeQueue(group, false).stream()
          .filter(each -> each.partition().topic().equals(topic.name()))
          .count();
    } catch (MqException e) {
      if (e.retriable() || e.code() == Code.UNKNOWN_GROUP) {
        return 0;
      }
      throw e;
    }
  }

  /** Returns false if the step failed with this code. */
  private static boolean tolerate(Code code, Runnable step) {
    try {
      step.run();
      return true;
    } catch (MqException e) {
      if (e.code() != code) {
        throw e;
      }
      return false;
    }
  }
}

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
    // Look first, so that an existing queue needs no permission to create topics.
    if (!tolerate(Code.UNKNOWN_TOPIC, () -> admin.describeTopic(topic.name()))) {
      tolerate(Code.TOPIC_EXISTS, this::createTopics);
    }
    TopicInfo existing = admin.describeTopic(topic.name());
    Map<String, String> changed = topic.changedSettings(existing);
    if (update && !changed.isEmpty()) {
      admin.alterTopic(topic.name(), changed);
    } else if (!topic.differencesFrom(existing).isEmpty()) {
      LOG.log(
          Level.WARNING,
          "queue '%s' already exists and was not changed: %s; createOrUpdateQueue applies settings"
              .formatted(topic.name(), topic.differencesFrom(existing)));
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
    String dead = settings.getOrDefault(DEAD_LETTER_TOPIC, topic.name() + ".dead");
    if (dead.equals(topic.name())) {
      throw new IllegalArgumentException(
          "topic '" + dead + "' cannot be its own dead-letter topic");
    }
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
    if (!dead.isEmpty()
        && !dead.equals("@topic")
        && !tolerate(Code.UNKNOWN_TOPIC, () -> admin.describeTopic(dead))) {
      createDeadLetterTopic(dead, replicas);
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

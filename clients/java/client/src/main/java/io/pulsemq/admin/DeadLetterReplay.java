package io.pulsemq.admin;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.Partition;
import io.pulsemq.Position;
import io.pulsemq.RecordHeader;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.consumer.PartitionConsumer;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Deadline;
import io.pulsemq.producer.Producer;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.ConfigSource;
import io.pulsemq.protocol.DescribeTopicResponse;
import io.pulsemq.protocol.TopicConfigEntry;
import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.SortedMap;
import java.util.TreeMap;

/**
 * Sends dead letters back to their topics. The broker records which ones have been replayed. Below
 * feature level 9, the progress is a group's committed offset instead.
 */
final class DeadLetterReplay {
  private static final int ROUND_RECORDS_MAX = 500;

  /** About one batch, because the stored part of a rejected round takes room in the queue. */
  private static final int ROUND_BYTES_MAX = 128 << 10;

  private static final int GROUP_TOPIC_CHARS_MAX = 150;

  private final Cluster cluster;
  private final Admin admin;
  private final String topic;
  private final String group;
  private final boolean allGroups;
  private final Duration timeout;
  private final Map<String, DescribeTopicResponse> destinations = new HashMap<>();
  private final Map<List<String>, Boolean> usedBy = new HashMap<>();

  DeadLetterReplay(Cluster cluster, Admin admin, String topic, boolean allGroups) {
    this.allGroups = allGroups;
    this.cluster = cluster;
    this.admin = admin;
    this.topic = topic;
    group = groupOf(topic);
    timeout = admin.deadline().remaining();
  }

  /** The name that pulsectl gives to a replay without target and filters; the hash is FNV-1a. */
  private static String groupOf(String topic) {
    long hash = 0xcbf29ce484222325L;
    for (byte next : ("\"" + topic + "\" \"\"").getBytes(UTF_8)) {
      hash = (hash ^ (next & 0xff)) * 0x100000001b3L;
    }
    return ("dlq-replay.%." + GROUP_TOPIC_CHARS_MAX + "s.%016x").formatted(topic, hash);
  }

  /** Replays the waiting messages that are in the topic now. */
  long replayAll() {
    Map<Partition, Long> ends = new TreeMap<>();
    admin.partitions(topic).forEach(each -> ends.put(each, admin.offset(each, Position.LATEST)));
    return ends.keySet().stream().mapToLong(each -> replayUpTo(each, ends.get(each))).sum();
  }

  private long replayUpTo(Partition partition, long end) {
    var states = new DeadLetterStates(cluster, admin, partition);
    boolean canMark = states.load();
    long start = admin.offset(partition, Position.EARLIEST);
    long next = states.nextWaiting(canMark ? start : Math.max(start, committed(partition)));
    long sent = 0;
    try (var consumer = new PartitionConsumer.Builder(cluster).build()) {
      consumer.assign(List.of(partition), Position.offset(next));
      while (next < end) {
        SortedMap<Long, ProducerRecord> round = new TreeMap<>();
        MqException rejection = null;
        long bytes = 0;
        try {
          while (next < end && round.size() < ROUND_RECORDS_MAX && bytes < ROUND_BYTES_MAX) {
            ConsumerRecord letter = read(consumer, partition);
            long offset = letter.offset();
            if (offset < end && states.nextWaiting(offset) == offset) {
              original(letter).ifPresent(message -> round.put(offset, message));
              bytes += letter.value() == null ? 0 : letter.value().length;
            }
            next = Math.min(end, states.nextWaiting(offset + 1));
            if (next > offset + ROUND_RECORDS_MAX) {
              consumer.seek(partition, Position.offset(next));
            }
          }
        } catch (MqException e) {
          rejection = e; // The earlier messages are still sent.
        }
        if (!canMark) {
          sent += sendAndCommit(round.values(), partition, next);
        } else if (!round.isEmpty()) {
          sent += replayRound(states, partition, round);
        }
        if (rejection != null) {
          throw rejection;
        }
      }
    }
    return sent;
  }

  /** If the broker rejects a round, this sends the messages before the one that it rejects. */
  private static long replayRound(
      DeadLetterStates states, Partition partition, SortedMap<Long, ProducerRecord> round) {
    try {
      return states.replay(round, false);
    } catch (MqException e) {
      if (e.code() != Code.INVALID_REQUEST) {
        throw e;
      } else if (round.size() == 1) {
        throw new MqException(
            "cannot replay the message at offset " + round.firstKey() + " of " + partition, e);
      }
    }
    long sent = 0;
    for (long offset : round.keySet()) {
      sent += replayRound(states, partition, round.subMap(offset, offset + 1));
    }
    return sent;
  }

  boolean replayOne(Partition partition, long offset, boolean again) {
    ConsumerRecord letter = null;
    if (offset >= admin.offset(partition, Position.EARLIEST)
        && offset < admin.offset(partition, Position.LATEST)) {
      try (var consumer = new PartitionConsumer.Builder(cluster).build()) {
        consumer.assign(List.of(partition), Position.offset(offset));
        letter = read(consumer, partition);
      }
    }
    if (letter == null || letter.offset() != offset) {
      throw new MqException(
          Code.OFFSET_OUT_OF_RANGE, partition + " has no message at offset " + offset);
    }
    ProducerRecord message = original(letter).orElse(null);
    if (message == null) {
      throw new MqException(Code.INVALID_REQUEST, letter + " has no valid dead-letter headers");
    }
    letter.header("mq-group").ifPresent(failedIn -> requireGroup(failedIn, message.topic()));
    return new DeadLetterStates(cluster, admin, partition)
            .replay(new TreeMap<>(Map.of(offset, message)), again)
        > 0;
  }

  /** Fails if no worker would run the job. A group that the caller may not see passes. */
  private void requireGroup(String name, String origin) {
    try {
      if (admin.describeQueue(name).stream().anyMatch(q -> q.partition().topic().equals(origin))
          || admin.groupOffsets(name).stream()
              .anyMatch(each -> each.partition().topic().equals(origin))) {
        return;
      }
    } catch (MqException e) {
      if (e.code() == Code.NOT_ALLOWED) {
        return;
      }
      throw e;
    }
    throw new MqException(
        Code.UNKNOWN_GROUP,
        "the message failed in group '%s', which no longer consumes topic '%s': start its workers"
            .formatted(name, origin));
  }

  private ConsumerRecord read(PartitionConsumer consumer, Partition partition) {
    List<ConsumerRecord> records = consumer.poll(1, timeout);
    if (records.isEmpty()) {
      throw new MqException(Kind.TIMEOUT, "timed out reading " + partition);
    }
    return records.get(0);
  }

  private long committed(Partition partition) {
    return admin.groupOffsets(group).stream()
        .filter(each -> each.partition().equals(partition))
        .mapToLong(GroupOffset::committed)
        .sum();
  }

  private int sendAndCommit(Collection<ProducerRecord> messages, Partition partition, long next) {
    try (var producer = new Producer.Builder(cluster).build()) {
      messages.stream().map(producer::send).toList().forEach(Deadline.never()::await);
    }
    admin.resetOffsets(group, Map.of(partition, Position.offset(next)), false);
    return messages.size();
  }

  /** Returns the message to send, or nothing if the record is not a dead-lettered message. */
  private Optional<ProducerRecord> original(ConsumerRecord letter) {
    String origin = letter.header("mq-topic").orElse("");
    long partition = number(letter, "mq-partition");
    long timestamp = number(letter, "mq-timestamp");
    if (origin.isEmpty() || partition < 0 || timestamp < 0) {
      return Optional.empty();
    }
    DescribeTopicResponse destination = destination(origin, letter);
    var record =
        ProducerRecord.of(origin, letter.value())
            .withKey(letter.key())
            .withTimestamp(timestamp)
            .withPriority(Math.clamp(number(letter, "mq-priority"), 0, 3));
    for (RecordHeader header : letter.headers()) {
      if (!header.name().startsWith("mq-")) {
        record = record.withHeader(header.name(), header.value());
      }
    }
    if (partition < destination.partitions().size()) {
      record = record.withPartition((int) partition);
    }
    String failedIn = letter.header("mq-group").orElse("");
    if (allGroups || failedIn.isEmpty() || !supportsReplayGroups(destination)) {
      // With its ID, the message could be dropped as a duplicate of its original.
      return Optional.of(record);
    }
    String id =
        letter.header("mq-id").filter(text -> text.getBytes(UTF_8).length <= 255).orElse("");
    return Optional.of(record.withReplayGroup(failedIn).withId(id));
  }

  /**
   * Anyone who can write to the dead-letter topic can forge its headers, so a message may go only
   * to a topic that uses this dead-letter topic, or for a group that does.
   */
  private DescribeTopicResponse destination(String origin, ConsumerRecord letter) {
    DescribeTopicResponse found;
    try {
      found = destinations.computeIfAbsent(origin, admin::describe);
    } catch (MqException e) {
      throw new MqException("cannot replay the message " + letter, e);
    }
    if (setting(found, "dead.letter.topic").filter(each -> each.value().equals(topic)).isEmpty()
        && !letter.header("mq-group").map(name -> isUsedBy(name, origin)).orElse(false)) {
      throw new MqException(
          Code.INVALID_REQUEST,
          ("the message %s came from topic '%s', which does not use '%s' as its dead-letter topic:"
                  + " set its dead.letter.topic, discard it, or use pulsectl dlq replay --to")
              .formatted(letter, origin, topic));
    }
    return found;
  }

  /** Fails if the group uses this dead-letter topic, but does not consume the origin. */
  private boolean isUsedBy(String queueGroup, String origin) {
    return usedBy.computeIfAbsent(
        List.of(queueGroup, origin),
        key -> {
          boolean used = topic.equals(admin.queueConfig(queueGroup).get("dead.letter.topic"));
          if (used) {
            requireGroup(queueGroup, origin);
          }
          return used;
        });
  }

  /**
   * Detects feature level 5 from a setting that is unknown or defaults to delete below it. Asking
   * for the level needs a permission that the owner of a queue may lack.
   */
  private static boolean supportsReplayGroups(DescribeTopicResponse topic) {
    return setting(topic, "retention.unfinished")
        .filter(entry -> entry.value().equals("keep") || entry.source() == ConfigSource.TOPIC)
        .isPresent();
  }

  private static Optional<TopicConfigEntry> setting(DescribeTopicResponse topic, String key) {
    return topic.configs().stream().filter(entry -> entry.key().equals(key)).findAny();
  }

  /** Returns -1 if the header is missing or is not a number. */
  private static long number(ConsumerRecord letter, String header) {
    try {
      return Long.parseLong(letter.header(header).orElse("-1"));
    } catch (NumberFormatException e) {
      return -1;
    }
  }
}

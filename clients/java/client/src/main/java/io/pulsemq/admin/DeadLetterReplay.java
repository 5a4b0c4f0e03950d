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
import io.pulsemq.producer.SendResult;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.ConfigSource;
import io.pulsemq.protocol.DescribeTopicResponse;
import io.pulsemq.protocol.TopicConfigEntry;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Collectors;

/**
 * Sends dead letters back, up to where their topic ended when it began, and keeps how far it came.
 */
final class DeadLetterReplay {
  private static final int RECORDS_PER_COMMIT = 500;
  private static final int GROUP_TOPIC_CHARS_MAX = 150;

  private final Cluster cluster;
  private final Admin admin;
  private final String topic;
  private final String group;
  private final boolean allGroups;
  private final Map<String, DescribeTopicResponse> destinations = new HashMap<>();

  DeadLetterReplay(Cluster cluster, Admin admin, String topic, boolean allGroups) {
    this.allGroups = allGroups;
    this.cluster = cluster;
    this.admin = admin;
    this.topic = topic;
    group = groupOf(topic);
  }

  /** The name that pulsectl gives to a replay without target and filters; the hash is FNV-1a. */
  private static String groupOf(String topic) {
    long hash = 0xcbf29ce484222325L;
    for (byte next : ("\"" + topic + "\" \"\"").getBytes(UTF_8)) {
      hash = (hash ^ (next & 0xff)) * 0x100000001b3L;
    }
    return ("dlq-replay.%." + GROUP_TOPIC_CHARS_MAX + "s.%016x").formatted(topic, hash);
  }

  long run(Duration patience) {
    Map<Partition, Long> ends = new TreeMap<>();
    admin.partitions(topic).forEach(each -> ends.put(each, admin.offset(each, Position.LATEST)));
    Map<Partition, Long> done =
        admin.groupOffsets(group).stream()
            .collect(Collectors.toMap(GroupOffset::partition, GroupOffset::committed));
    long sent = 0;
    try (var consumer = new PartitionConsumer.Builder(cluster).build();
        var producer = new Producer.Builder(cluster).build()) {
      for (Partition partition : ends.keySet()) {
        long end = ends.get(partition);
        long next =
            Math.max(done.getOrDefault(partition, 0L), admin.offset(partition, Position.EARLIEST));
        consumer.assign(List.of(partition), Position.offset(next));
        while (next < end) {
          List<ConsumerRecord> letters = consumer.poll(RECORDS_PER_COMMIT, patience);
          if (letters.isEmpty()) {
            throw new MqException(
                Kind.TIMEOUT, "timed out reading " + partition + " from offset " + next);
          }
          List<CompletableFuture<SendResult>> results = new ArrayList<>();
          MqException refusal = null;
          for (ConsumerRecord letter : letters) {
            try {
              if (letter.offset() < end) {
                original(letter).map(producer::send).ifPresent(results::add);
              }
            } catch (MqException e) {
              refusal = e;
              break;
            }
            next = Math.min(end, letter.offset() + 1);
          }
          // Progress is saved before a refusal is thrown, so that a rerun sends nothing twice.
          results.forEach(Deadline.never()::await);
          sent += results.size();
          admin.seekGroup(group, Map.of(partition, Position.offset(next)), false);
          if (refusal != null) {
            throw refusal;
          }
        }
        consumer.unassign(partition);
      }
    }
    return sent;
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
            .withPriority((int) Math.min(3, Math.max(0, number(letter, "mq-priority"))));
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
   * to a topic that uses this dead-letter topic.
   */
  private DescribeTopicResponse destination(String origin, ConsumerRecord letter) {
    DescribeTopicResponse found;
    try {
      found = destinations.computeIfAbsent(origin, admin::describe);
    } catch (MqException e) {
      throw new MqException("cannot replay the message " + letter, e);
    }
    if (setting(found, "dead.letter.topic").filter(each -> each.value().equals(topic)).isEmpty()) {
      throw new MqException(
          Code.INVALID_REQUEST,
          ("the message %s came from topic '%s', which does not use '%s' as its dead-letter topic:"
                  + " set its dead.letter.topic, or use pulsectl dlq replay with --to or a filter")
              .formatted(letter, origin, topic));
    }
    return found;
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

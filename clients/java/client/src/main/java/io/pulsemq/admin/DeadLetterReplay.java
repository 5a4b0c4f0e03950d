package io.pulsemq.admin;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.Partition;
import io.pulsemq.Position;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.consumer.PartitionConsumer;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Deadline;
import io.pulsemq.producer.Producer;
import io.pulsemq.producer.ProducerRecord;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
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

  DeadLetterReplay(Cluster cluster, Admin admin, String topic) {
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
          var results =
              letters.stream()
                  .filter(letter -> letter.offset() < end)
                  .flatMap(letter -> original(letter).stream())
                  .map(producer::send)
                  .toList();
          results.forEach(Deadline.never()::await);
          sent += results.size();
          next = Math.min(end, letters.get(letters.size() - 1).offset() + 1);
          admin.seekGroup(group, Map.of(partition, Position.offset(next)), false);
        }
        consumer.unassign(partition);
      }
    }
    return sent;
  }

  /** Empty for a record that is no dead letter. */
  private static Optional<ProducerRecord> original(ConsumerRecord letter) {
    try {
      return letter
          .header("mq-topic")
          .map(
              origin ->
                  ProducerRecord.copyOf(origin, letter)
                      .withPartition(Integer.parseInt(letter.header("mq-partition").orElse("")))
                      .withTimestamp(Long.parseLong(letter.header("mq-timestamp").orElse(""))));
    } catch (IllegalArgumentException e) {
      return Optional.empty();
    }
  }
}

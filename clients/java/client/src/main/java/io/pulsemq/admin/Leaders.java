package io.pulsemq.admin;

import io.pulsemq.MqException;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Coverage;
import io.pulsemq.protocol.CoveredTopic;
import io.pulsemq.protocol.MetadataPartition;
import io.pulsemq.protocol.MetadataTopic;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.UUID;

/** Checks that the responses of several brokers add up to a complete result. */
final class Leaders {
  private Leaders() {}

  /** Returns the brokers that lead the topics' partitions. It throws if one has no leader. */
  static List<Long> of(List<MetadataTopic> topics) {
    for (MetadataTopic topic : topics) {
      if (topic.error().code() == Code.NOT_LEADER.number) { // The broker's metadata is out of date.
        throw new MqException(topic.error());
      }
    }
    checkCoverage(topics, 0, List.of());
    return topics.stream()
        .flatMap(topic -> topic.partitions().stream())
        .map(MetadataPartition::leader)
        .distinct()
        .toList();
  }

  /**
   * Throws a retriable error unless a node has reported exactly the partitions that it leads.
   * Otherwise a leader change could drop or repeat a partition. A page is null if its coverage
   * was too large to send.
   */
  static void checkCoverage(List<MetadataTopic> topics, long node, List<Coverage> pages) {
    List<Coverage> known = pages.stream().filter(Objects::nonNull).toList();
    Set<Map.Entry<UUID, Long>> covered = new HashSet<>();
    for (Coverage page : known) {
      for (CoveredTopic topic : page.topics()) {
        topic.partitions().forEach(number -> covered.add(Map.entry(topic.topicId(), number)));
      }
    }
    for (MetadataTopic topic : topics) {
      for (int number = 0; number < topic.partitions().size(); number++) {
        long leader = topic.partitions().get(number).leader();
        boolean reported = covered.contains(Map.entry(topic.topicId(), (long) number));
        if (leader == 0 || (!known.isEmpty() && (leader == node) != reported)) {
          throw new MqException(
              Code.PARTITION_UNAVAILABLE,
              "topic %s partition %d is unavailable, or its leader is changing"
                  .formatted(topic.name(), number));
        }
      }
    }
  }
}

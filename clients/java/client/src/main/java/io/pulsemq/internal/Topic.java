package io.pulsemq.internal;

import io.pulsemq.MqException;
import io.pulsemq.protocol.Code;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;

/** What is known of a topic: its id, and who leads each partition. */
public record Topic(
    String name, UUID id, List<Leader> leaders, long metadataEpoch, Deadline freshUntil) {
  /** The id that stands for none. */
  public static final UUID NO_ID = new UUID(0, 0);

  /** Before a topic's name: the topic in whose one partition its scheduled records wait. */
  public static final String SCHEDULE_PREFIX = "__pulsemq.scheduled.";

  /** A leader; node 0 while there is none, epoch -1 if the broker does not say. */
  public record Leader(long node, int epoch) {}

  /** The number of partitions. */
  public int size() {
    return leaders.size();
  }

  /** The refusal of a partition that the topic does not have. */
  public MqException lacks(int partition) {
    return new MqException(
        Code.INVALID_PARTITION,
        "partition "
            + partition
            + " does not exist: topic '"
            + name
            + "' has partitions 0 to "
            + (size() - 1));
  }

  Topic with(int partition, Leader leader) {
    List<Leader> changed = new ArrayList<>(leaders);
    changed.set(partition, leader);
    return new Topic(name, id, changed, metadataEpoch, freshUntil);
  }
}

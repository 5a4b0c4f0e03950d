package io.pulsemq.internal;

import io.pulsemq.MqException;
import io.pulsemq.protocol.Code;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;

/**
 * A cached topic, with its ID and the leader of each partition.
 *
 * @param replicated whether a partition has several replicas
 */
public record Topic(
    String name,
    UUID id,
    List<Leader> leaders,
    boolean replicated,
    long metadataEpoch,
    Deadline freshUntil) {
  /** The id that stands for none. */
  public static final UUID NO_ID = new UUID(0, 0);

  /** Before a topic's name: the topic in whose one partition its scheduled records wait. */
  public static final String SCHEDULE_PREFIX = "__pulsemq.scheduled.";

  /**
   * A partition's leader.
   *
   * @param node 0 while there is no leader
   * @param epoch -1 if the broker does not report it
   * @param moves how often this client has learned of a newer leader
   * @param hinted whether it comes from a redirect, which older metadata must not undo
   */
  public record Leader(long node, int epoch, int moves, boolean hinted) {
    boolean isNewerThan(Leader other) {
      return node != 0 && (epoch > other.epoch || epoch == other.epoch && other.node == 0);
    }

    /** Returns the leader to cache after a metadata response. */
    Leader update(Leader listed) {
      int count = listed.isNewerThan(this) ? moves + 1 : moves;
      return hinted && isNewerThan(listed)
          ? this
          : new Leader(listed.node, listed.epoch, count, false);
    }
  }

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
    return new Topic(name, id, changed, replicated, metadataEpoch, freshUntil);
  }
}

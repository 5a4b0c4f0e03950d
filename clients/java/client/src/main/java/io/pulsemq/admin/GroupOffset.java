package io.pulsemq.admin;

import io.pulsemq.Partition;

/** A group's committed offset in a partition, and the partition's end offset. */
public record GroupOffset(Partition partition, long committed, long highWatermark) {
  /** Returns the distance from the committed offset to the end of the partition. */
  public long lag() {
    return highWatermark - committed;
  }
}

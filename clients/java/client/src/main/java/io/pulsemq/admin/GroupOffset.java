package io.pulsemq.admin;

import io.pulsemq.Partition;

/** How far a group has come in a partition, and where the partition ends. */
public record GroupOffset(Partition partition, long committed, long highWatermark) {
  /** The records that are not committed. */
  public long lag() {
    return highWatermark - committed;
  }
}

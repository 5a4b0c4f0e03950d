package io.pulsemq.consumer;

import io.pulsemq.internal.Cluster;

/** The next offset to read, and the leader epoch of the record before it. */
record Place(long offset, int epoch) {
  static final Place UNKNOWN = at(-1);

  static Place at(long offset) {
    return new Place(offset, Cluster.NO_EPOCH);
  }

  static Place after(ConsumerRecord record) {
    return new Place(record.offset() + 1, record.leaderEpoch());
  }
}

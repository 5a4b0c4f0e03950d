package io.pulsemq.producer;

/** A function that maps a key to a partition. */
@FunctionalInterface
public interface Partitioner {
  /** The default partitioner. It matches the other PulseMQ SDKs and Kafka's Java client. */
  Partitioner MURMUR2 = (key, partitions) -> Murmur2.hash(key) % partitions;

  /**
   * Returns a partition from 0 to {@code partitions - 1}. A producer makes one call at a time, on a
   * separate thread. While a call blocks, later messages for the same topic wait, so that they stay
   * in order.
   */
  int partition(byte[] key, int partitions);
}

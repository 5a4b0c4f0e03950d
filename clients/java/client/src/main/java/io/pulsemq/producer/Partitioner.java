package io.pulsemq.producer;

import java.nio.ByteBuffer;
import java.nio.ByteOrder;

/** A function that maps a key to a partition. */
@FunctionalInterface
public interface Partitioner {
  /** The default partitioner. It matches the other PulseMQ SDKs and Kafka's Java client. */
  Partitioner MURMUR2 = (key, partitions) -> (murmur2(key) & 0x7fffffff) % partitions;

  /**
   * Returns a partition from 0 to {@code partitions - 1}. A producer makes one call at a time, on a
   * separate thread. While a call blocks, later messages for the same topic wait, so that they stay
   * in order.
   */
  int partition(byte[] key, int partitions);

  private static int murmur2(byte[] key) {
    final int m = 0x5bd1e995;
    ByteBuffer in = ByteBuffer.wrap(key).order(ByteOrder.LITTLE_ENDIAN);
    int h = 0x9747b28c ^ key.length;
    while (in.remaining() >= Integer.BYTES) {
      int k = in.getInt() * m;
      h = h * m ^ (k ^ k >>> 24) * m;
    }
    if (in.hasRemaining()) {
      for (int shift = 0; in.hasRemaining(); shift += 8) {
        h ^= (in.get() & 0xff) << shift;
      }
      h *= m;
    }
    h = (h ^ h >>> 13) * m;
    return h ^ h >>> 15;
  }
}

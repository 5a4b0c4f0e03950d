package io.pulsemq.producer;

import java.nio.ByteBuffer;
import java.nio.ByteOrder;

/** The hash function of the default partitioner. */
final class Murmur2 {
  private Murmur2() {}

  /** Returns a hash that is not negative. */
  static int hash(byte[] key) {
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
    return (h ^ h >>> 15) & 0x7fffffff;
  }
}

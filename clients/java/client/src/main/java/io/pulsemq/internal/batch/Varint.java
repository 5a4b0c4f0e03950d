package io.pulsemq.internal.batch;

import io.pulsemq.wire.Malformed;
import java.nio.ByteBuffer;
import org.jspecify.annotations.Nullable;

/** Zigzag varints, and the byte strings that have one as their length. */
final class Varint {
  private Varint() {}

  static int size(long value) {
    return (70 - Long.numberOfLeadingZeros(zigzag(value) | 1)) / 7;
  }

  static int size(byte @Nullable [] bytes) {
    return bytes == null ? 1 : size(bytes.length) + bytes.length;
  }

  static void put(ByteBuffer out, long value) {
    long left = zigzag(value);
    for (; (left & ~0x7fL) != 0; left >>>= 7) {
      out.put((byte) (left | 0x80));
    }
    out.put((byte) left);
  }

  static void put(ByteBuffer out, byte @Nullable [] bytes) {
    put(out, bytes == null ? -1 : bytes.length);
    if (bytes != null) {
      out.put(bytes);
    }
  }

  static long get(ByteBuffer in) {
    long raw = 0;
    for (int shift = 0; shift < Long.SIZE; shift += 7) {
      byte next = in.get();
      raw |= (next & 0x7fL) << shift;
      if (next >= 0) {
        return raw >>> 1 ^ -(raw & 1);
      }
    }
    throw new Malformed("a varint has more than 64 bits");
  }

  static byte @Nullable [] getBytes(ByteBuffer in) {
    long length = get(in);
    if (length == -1) {
      return null;
    }
    if (length < 0 || length > in.remaining()) {
      throw new Malformed(
          "invalid field length " + length + "; bytes remaining: " + in.remaining());
    }
    byte[] bytes = new byte[(int) length];
    in.get(bytes);
    return bytes;
  }

  private static long zigzag(long value) {
    return value << 1 ^ value >> 63;
  }
}

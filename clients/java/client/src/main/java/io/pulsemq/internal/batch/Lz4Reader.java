package io.pulsemq.internal.batch;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.Arrays;

/**
 * Reads LZ4 frames. lz4-java refuses blocks that refer to earlier ones, which the reference library
 * writes by default. Checksums are skipped: the batch has its own.
 */
final class Lz4Reader {
  private static final int MAGIC = 0x184D2204;
  private static final int SKIPPABLE_MAGIC = 0x184D2A50;
  private static final int DICTIONARY = 0x01;
  private static final int CONTENT_CHECKSUM = 0x04;
  private static final int CONTENT_SIZE = 0x08;
  private static final int BLOCK_CHECKSUM = 0x10;
  private static final int NIBBLE = 0x0f;
  private static final int MATCH_MIN = 4;

  private byte[] out = new byte[4096];
  private int size;

  private Lz4Reader() {}

  /** Input that ends too early throws what ByteBuffer does. */
  static ByteBuffer read(ByteBuffer data) throws IOException {
    var reader = new Lz4Reader();
    ByteBuffer in = take(data, data.remaining());
    while (in.hasRemaining()) {
      int magic = in.getInt();
      if (magic == MAGIC) {
        reader.frame(in);
      } else if ((magic & ~NIBBLE) == SKIPPABLE_MAGIC) {
        take(in, in.getInt());
      } else {
        throw new IOException("invalid LZ4 frame header");
      }
    }
    return ByteBuffer.wrap(reader.out, 0, reader.size);
  }

  private void frame(ByteBuffer in) throws IOException {
    int flags = in.get();
    if ((flags & DICTIONARY) != 0) {
      throw new IOException("LZ4 dictionaries are not supported");
    }
    take(in, (flags & CONTENT_SIZE) == 0 ? 2 : 2 + Long.BYTES);
    for (int header = in.getInt(); header != 0; header = in.getInt()) {
      ByteBuffer block = take(in, header & Integer.MAX_VALUE);
      if (header < 0) { // stored as it is
        literal(block, block.remaining());
      } else {
        sequences(block);
      }
      take(in, (flags & BLOCK_CHECKSUM) == 0 ? 0 : Integer.BYTES);
    }
    take(in, (flags & CONTENT_CHECKSUM) == 0 ? 0 : Integer.BYTES);
  }

  private void sequences(ByteBuffer block) throws IOException {
    while (block.hasRemaining()) {
      int token = block.get();
      literal(block, length(block, token >> 4 & NIBBLE));
      if (block.hasRemaining()) {
        match(block.getChar(), MATCH_MIN + length(block, token & NIBBLE));
      }
    }
  }

  private void literal(ByteBuffer block, long length) throws IOException {
    if (length > block.remaining()) {
      throw new IOException("a literal is longer than its block");
    }
    int end = reserve(length);
    block.get(out, size, end - size);
    size = end;
  }

  private void match(int distance, long length) throws IOException {
    if (distance == 0 || distance > size) {
      throw new IOException("a match starts outside the decompressed data");
    }
    int from = size - distance;
    int end = reserve(length);
    while (size < end) { // A match may overlap itself.
      int step = Math.min(size - from, end - size);
      System.arraycopy(out, from, out, size, step);
      size += step;
    }
  }

  /** Returns where so many more bytes end. */
  private int reserve(long length) throws IOException {
    Codecs.checkSize(size + length);
    int end = size + (int) length;
    if (end > out.length) {
      out = Arrays.copyOf(out, Math.max(end, 2 * out.length));
    }
    return end;
  }

  private static long length(ByteBuffer block, int nibble) {
    long length = nibble;
    for (boolean more = nibble == NIBBLE; more; ) {
      int next = Byte.toUnsignedInt(block.get());
      length += next;
      more = next == 0xff;
    }
    return length;
  }

  private static ByteBuffer take(ByteBuffer in, int count) {
    ByteBuffer taken = in.slice(in.position(), count).order(ByteOrder.LITTLE_ENDIAN);
    in.position(in.position() + count);
    return taken;
  }
}

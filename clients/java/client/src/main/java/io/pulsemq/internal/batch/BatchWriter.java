package io.pulsemq.internal.batch;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.pulsemq.Compression;
import io.pulsemq.RecordHeader;
import java.nio.ByteBuffer;
import java.util.List;
import org.jspecify.annotations.Nullable;

/** Builds record batches. */
public final class BatchWriter {
  /** What a record takes beside its body, at most: length, attributes and two deltas. */
  public static final int RECORD_OVERHEAD_BYTES = 5 + 1 + 10 + 5;

  private static final int ATTRIBUTES_BIT = 0x4000;

  private BatchWriter() {}

  /** A record whose place in a batch is not known yet. */
  public interface Entry {
    /** Unix milliseconds. */
    long timestamp();

    /** Returns the array that contains the {@linkplain BatchWriter#body encoded body}. */
    byte[] body();

    /** Returns where the body starts in its array. */
    default int bodyOffset() {
      return 0;
    }

    /** Returns the size of the body in bytes. */
    default int bodySize() {
      return body().length;
    }

    /** Whether it has headers that the broker is to act on. */
    default boolean hasAttributes() {
      return false;
    }
  }

  /** What lets the broker recognise a repeated batch. */
  public record Sequence(long producerId, int producerEpoch, int base) {}

  /** Encodes the part of a record that is the same in any batch. */
  public static byte[] body(
      byte @Nullable [] key, byte @Nullable [] value, List<RecordHeader> headers) {
    ByteBuffer out = ByteBuffer.allocate(bodySize(key, value, headers));
    putBody(out, key, value, headers);
    return out.array();
  }

  /** Returns the size of the array that {@link #body} would return. */
  public static int bodySize(
      byte @Nullable [] key, byte @Nullable [] value, List<RecordHeader> headers) {
    int size = Varint.size(key) + Varint.size(value) + Varint.size(headers.size());
    for (RecordHeader header : headers) {
      size += Varint.size(header.name().getBytes(UTF_8)) + Varint.size(header.value());
    }
    return size;
  }

  /** Works like {@link #body}, but writes to a buffer. */
  public static void putBody(
      ByteBuffer out, byte @Nullable [] key, byte @Nullable [] value, List<RecordHeader> headers) {
    Varint.put(out, key);
    Varint.put(out, value);
    Varint.put(out, headers.size());
    for (RecordHeader header : headers) {
      Varint.put(out, header.name().getBytes(UTF_8));
      Varint.put(out, header.value());
    }
  }

  /** Builds a batch; uncompressed if the codec does not make it smaller. */
  public static ByteBuffer build(
      List<? extends Entry> entries, Compression compression, Sequence sequence) {
    return build(entries, compression, sequence, ByteBuffer.allocate(capacity(entries)));
  }

  /** Builds a batch in an empty buffer that has at least the entries' {@link #capacity}. */
  public static ByteBuffer build(
      List<? extends Entry> entries, Compression compression, Sequence sequence, ByteBuffer out) {
    long baseTimestamp = entries.get(0).timestamp();
    long maxTimestamp = baseTimestamp;
    boolean hasAttributes = false;
    out.position(RecordBatch.HEADER_BYTES);
    for (int i = 0; i < entries.size(); i++) {
      Entry entry = entries.get(i);
      putRecord(out, entry, entry.timestamp() - baseTimestamp, i);
      maxTimestamp = Math.max(maxTimestamp, entry.timestamp());
      hasAttributes |= entry.hasAttributes();
    }
    int flags = hasAttributes ? ATTRIBUTES_BIT : compress(out, compression).ordinal();
    out.flip();
    out.duplicate()
        .putLong(0) // base offset
        .putInt(out.limit() - RecordBatch.LENGTH_END)
        .putInt(-1) // leader epoch
        .put(RecordBatch.MAGIC)
        .putInt(0) // checksum
        .putShort((short) flags)
        .putInt(entries.size() - 1)
        .putLong(baseTimestamp)
        .putLong(maxTimestamp)
        .putLong(sequence.producerId)
        .putShort((short) sequence.producerEpoch)
        .putInt(sequence.base)
        .putInt(entries.size());
    return out.putInt(RecordBatch.CRC_AT, RecordBatch.checksum(out));
  }

  /** Returns an upper bound for the size of a batch with these entries. */
  public static int capacity(List<? extends Entry> entries) {
    int capacity = RecordBatch.HEADER_BYTES;
    for (Entry entry : entries) {
      capacity += RECORD_OVERHEAD_BYTES + entry.bodySize();
    }
    return capacity;
  }

  private static void putRecord(ByteBuffer out, Entry entry, long timeDelta, int offsetDelta) {
    Varint.put(out, 1 + Varint.size(timeDelta) + Varint.size(offsetDelta) + entry.bodySize());
    out.put((byte) 0);
    Varint.put(out, timeDelta);
    Varint.put(out, offsetDelta);
    out.put(entry.body(), entry.bodyOffset(), entry.bodySize());
  }

  private static Compression compress(ByteBuffer out, Compression compression) {
    if (compression != Compression.NONE) {
      int length = out.position() - RecordBatch.HEADER_BYTES;
      byte[] packed = Codecs.compress(compression, out.array(), RecordBatch.HEADER_BYTES, length);
      if (packed.length < length) {
        out.position(RecordBatch.HEADER_BYTES).put(packed);
        return compression;
      }
    }
    return Compression.NONE;
  }
}

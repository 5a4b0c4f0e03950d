package io.pulsemq.internal.batch;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.pulsemq.Partition;
import io.pulsemq.RecordHeader;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.wire.Malformed;
import java.nio.BufferUnderflowException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.zip.CRC32C;

/** A batch as it was received, with a valid checksum. Its records are decoded on demand. */
public final class RecordBatch {
  /** The size of a batch without its records. */
  public static final int HEADER_BYTES = 61;

  static final byte MAGIC = 2;
  static final int LENGTH_END = 12;
  static final int CRC_AT = 17;
  private static final int LENGTH_AT = 8;
  private static final int LEADER_EPOCH_AT = 12;
  private static final int MAGIC_AT = 16;
  private static final int ATTRIBUTES_AT = 21;
  private static final int LAST_DELTA_AT = 23;
  private static final int BASE_TIMESTAMP_AT = 27;
  private static final int MAX_TIMESTAMP_AT = 35;
  private static final int COUNT_AT = 57;
  private static final int CODEC_MASK = 0b111;
  private static final int APPEND_TIME_BIT = 0b1000;

  private final ByteBuffer bytes;

  private RecordBatch(ByteBuffer bytes) {
    this.bytes = bytes;
  }

  /** Cuts an answer's bytes into batches; throws {@link Malformed} if one is damaged. */
  public static List<RecordBatch> split(ByteBuffer data) {
    List<RecordBatch> batches = new ArrayList<>();
    for (int at = data.position(); at < data.limit(); ) {
      int left = data.limit() - at;
      int size = left < HEADER_BYTES ? 0 : LENGTH_END + data.getInt(at + LENGTH_AT);
      if (size < HEADER_BYTES || size > left) {
        throw new Malformed("invalid batch length with " + left + " bytes remaining");
      }
      ByteBuffer batch = data.slice(at, size);
      if (batch.get(MAGIC_AT) != MAGIC || batch.getInt(CRC_AT) != checksum(batch)) {
        throw new Malformed("the batch at offset " + batch.getLong(0) + " has a bad checksum");
      }
      batches.add(new RecordBatch(batch));
      at += size;
    }
    return batches;
  }

  static int checksum(ByteBuffer batch) {
    CRC32C crc = new CRC32C();
    crc.update(batch.duplicate().position(ATTRIBUTES_AT));
    return (int) crc.getValue();
  }

  /** Its size in bytes. */
  public int size() {
    return bytes.limit();
  }

  /** Returns whether the batch only stands for a gap, such as a transaction marker. */
  public boolean isEmpty() {
    return bytes.getInt(COUNT_AT) == 0;
  }

  /** The offset behind it, also if compaction has taken its last records. */
  public long nextOffset() {
    return bytes.getLong(0) + bytes.getInt(LAST_DELTA_AT) + 1;
  }

  /** The epoch of the leader that appended it. */
  public int leaderEpoch() {
    return bytes.getInt(LEADER_EPOCH_AT);
  }

  /** Decodes the records from an offset on; throws {@link Malformed} if they break the layout. */
  public List<ConsumerRecord> records(Partition partition, long from) {
    int attributes = bytes.getShort(ATTRIBUTES_AT);
    ByteBuffer in =
        Codecs.decompress(
            attributes & CODEC_MASK, bytes.slice(HEADER_BYTES, size() - HEADER_BYTES));
    List<ConsumerRecord> records = new ArrayList<>();
    try {
      for (int left = bytes.getInt(COUNT_AT); left > 0; left--) {
        long end = Varint.get(in) + in.position();
        in.get(); // attributes
        long created = bytes.getLong(BASE_TIMESTAMP_AT) + Varint.get(in);
        long timestamp =
            (attributes & APPEND_TIME_BIT) == 0 ? created : bytes.getLong(MAX_TIMESTAMP_AT);
        long offset = bytes.getLong(0) + Varint.get(in);
        byte[] key = Varint.getBytes(in);
        byte[] value = Varint.getBytes(in);
        List<RecordHeader> headers = headers(in);
        if (in.position() != end) {
          throw new Malformed("the record at offset " + offset + " has an invalid length");
        }
        if (offset >= from) {
          records.add(
              new ConsumerRecord(partition, offset, leaderEpoch(), timestamp, key, value, headers));
        }
      }
    } catch (BufferUnderflowException e) {
      throw new Malformed("the batch at offset " + bytes.getLong(0) + " is truncated");
    }
    return records;
  }

  private static List<RecordHeader> headers(ByteBuffer in) {
    long count = Varint.get(in);
    if (count == 0) {
      return List.of();
    }
    List<RecordHeader> headers = new ArrayList<>();
    while (headers.size() < count) {
      byte[] name = Varint.getBytes(in);
      if (name == null) {
        throw new Malformed("a header has no name");
      }
      headers.add(new RecordHeader(new String(name, UTF_8), Varint.getBytes(in)));
    }
    return Collections.unmodifiableList(headers);
  }
}

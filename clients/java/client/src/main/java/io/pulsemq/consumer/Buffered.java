package io.pulsemq.consumer;

import io.pulsemq.Partition;
import io.pulsemq.internal.batch.RecordBatch;
import java.util.List;
import org.jspecify.annotations.Nullable;

/** Consecutive records of one partition that wait for a poll. */
sealed interface Buffered {
  /** About the size of the objects that hold one batch or record. */
  int OVERHEAD_BYTES = 104;

  /** Returns the bytes that count toward the partition's limit. */
  long size();

  /** Returns the memory that is freed when this entry leaves the buffer. */
  long cost();

  boolean isEmpty();

  /** Returns the position after these records, and after any gap that follows them. */
  Place end();

  List<ConsumerRecord> records(Partition partition, long from);

  /** A received batch. The batches of a response share its bytes, so the last one pays for them. */
  record Batch(RecordBatch batch, long cost) implements Buffered {
    @Override
    public long size() {
      return batch.size();
    }

    @Override
    public boolean isEmpty() {
      return batch.isEmpty();
    }

    @Override
    public Place end() {
      return new Place(batch.nextOffset(), batch.leaderEpoch());
    }

    @Override
    public List<ConsumerRecord> records(Partition partition, long from) {
      return batch.records(partition, from);
    }
  }

  /** Records that the application has put back. */
  record Returned(List<ConsumerRecord> all, Place end) implements Buffered {
    @Override
    public long size() {
      long bytes = 0;
      for (ConsumerRecord record : all) {
        bytes += length(record.key()) + length(record.value());
      }
      return bytes;
    }

    private static int length(byte @Nullable [] bytes) {
      return bytes == null ? 0 : bytes.length;
    }

    @Override
    public long cost() {
      return size() + (long) all.size() * OVERHEAD_BYTES;
    }

    @Override
    public boolean isEmpty() {
      return false;
    }

    @Override
    public List<ConsumerRecord> records(Partition partition, long from) {
      return all.stream().filter(record -> record.offset() >= from).toList();
    }
  }
}

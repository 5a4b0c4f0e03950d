package io.pulsemq.consumer;

import io.pulsemq.internal.batch.RecordBatch;
import java.nio.ByteBuffer;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/**
 * Accounts for the prefetched batches of all partitions, and moves each partition's position as its
 * records are taken. Decoded records are several times larger than their batch, so a partition
 * keeps its turn until its decoded batch is finished, or else frees the decoded records. The
 * fetcher's monitor guards it.
 */
final class ReadBuffer {
  private final Consumer<Cursor> gapPassed;
  private long cost;
  private @Nullable Cursor lastTaken;

  /** The only cursor that may have decoded records while it is paused. */
  private @Nullable Cursor keptDecoded;

  ReadBuffer(Consumer<Cursor> gapPassed) {
    this.gapPassed = gapPassed;
  }

  /** Returns the memory that all batches retain. */
  long cost() {
    return cost;
  }

  /** Adds the batches of a response or push. If one is corrupt, it throws and adds none. */
  void add(Cursor cursor, ByteBuffer data) {
    long frameBytes = data.remaining() + Buffered.OVERHEAD_BYTES;
    int largest = 0;
    for (var batches = RecordBatch.split(data).iterator(); batches.hasNext(); ) {
      RecordBatch batch = batches.next();
      long shared = batches.hasNext() ? 0 : frameBytes;
      var entry = new Buffered.Batch(batch, Buffered.OVERHEAD_BYTES + shared);
      cursor.batches.add(entry);
      charge(cursor, entry);
      largest = Math.max(largest, batch.size());
    }
    cursor.batchBytes = Math.max(largest, cursor.batchBytes / 2);
    cursor.received = cursor.batches.getLast().end();
    skipEmpty(cursor);
  }

  /** Undoes the taking of a cursor's most recent records. */
  void putBack(Cursor cursor, List<ConsumerRecord> records) {
    stopDecoding(cursor);
    var entry = new Buffered.Returned(records, cursor.position);
    cursor.batches.addFirst(entry);
    charge(cursor, entry);
    cursor.given = Place.at(records.get(0).offset());
    cursor.position = cursor.given;
  }

  /** Takes records from a cursor's first batch, and returns whether that batch is finished. */
  boolean take(Cursor cursor, List<ConsumerRecord> into, int max) {
    lastTaken = cursor;
    if (cursor.decoded == null) {
      var records = cursor.batches.getFirst().records(cursor.partition, cursor.position.offset());
      cursor.decoded = new ArrayDeque<>(records);
    }
    Deque<ConsumerRecord> decoded = cursor.decoded;
    if (!decoded.isEmpty()) {
      while (into.size() < max && !decoded.isEmpty()) {
        into.add(decoded.remove());
      }
      cursor.given = Place.after(into.getLast());
      cursor.position = cursor.given;
      cursor.start = null;
    }
    if (!decoded.isEmpty()) {
      return false;
    }
    stopDecoding(cursor);
    finishBatch(cursor);
    skipEmpty(cursor);
    return true;
  }

  void discard(Cursor cursor) {
    stopDecoding(cursor);
    while (!cursor.batches.isEmpty()) {
      removeFirst(cursor);
    }
  }

  /**
   * Limits the decoded records of paused cursors to one batch. The batch that was read last is
   * kept, so that an application that pauses after every poll decodes it only once.
   */
  void pause(Cursor cursor) {
    if (cursor.decoded == null || cursor == keptDecoded) {
      return;
    }
    if (cursor != lastTaken) {
      stopDecoding(cursor);
      return;
    }
    if (keptDecoded != null) {
      stopDecoding(keptDecoded);
    }
    keptDecoded = cursor;
  }

  /** Frees a cursor's decoded records. The next take decodes them again. */
  void stopDecoding(Cursor cursor) {
    cursor.decoded = null;
  }

  private void skipEmpty(Cursor cursor) {
    while (!cursor.batches.isEmpty() && cursor.batches.getFirst().isEmpty()) {
      finishBatch(cursor);
    }
  }

  private void finishBatch(Cursor cursor) {
    Place end = removeFirst(cursor).end();
    if (end.offset() > cursor.position.offset()) {
      cursor.position = end;
      gapPassed.accept(cursor);
    }
  }

  private void charge(Cursor cursor, Buffered entry) {
    cursor.bytes += entry.size();
    cost += entry.cost();
  }

  private Buffered removeFirst(Cursor cursor) {
    Buffered entry = cursor.batches.remove();
    cursor.bytes -= entry.size();
    cost -= entry.cost();
    return entry;
  }
}

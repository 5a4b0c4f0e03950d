package io.pulsemq.producer;

import io.pulsemq.MqException;
import io.pulsemq.Partition;
import io.pulsemq.internal.batch.BatchWriter;
import io.pulsemq.protocol.ProduceResponse;
import java.util.List;
import java.util.Objects;
import org.jspecify.annotations.Nullable;

/** Records that are sent together, and what has become of the attempts. */
final class PendingBatch {
  final List<PendingRecord> records;

  /** Null until it is numbered. It never changes while the batch may be stored. */
  BatchWriter.@Nullable Sequence sequence;

  /** How the last attempt ended; both are null while it is in flight or waits to be sent. */
  @Nullable ProduceResponse answer;

  @Nullable MqException failure;
  boolean inFlight;
  boolean maybeStored;
  int attempts;
  int corruptions;

  /** The application has its result. An expired batch stays in line until its attempt ends. */
  private boolean reported;

  PendingBatch(List<PendingRecord> records) {
    this.records = records;
  }

  boolean isReported() {
    return reported;
  }

  /** Tells the application the answer, if there is one, and else the failure. */
  void report(SendBuffer buffer, Partition partition, @Nullable MqException otherwise) {
    if (reported) {
      return;
    }
    reported = true;
    ProduceResponse stored = answer;
    if (stored == null) {
      buffer.fail(
          records,
          new SendException(
              partition.toString(),
              Objects.requireNonNull(otherwise),
              attempts,
              maybeStored || inFlight));
      return;
    }
    SendResult.Durability[] levels = SendResult.Durability.values();
    SendResult.Durability durability = levels[Math.min(stored.durability(), levels.length - 1)];
    buffer.succeed(
        records,
        i ->
            new SendResult(
                partition,
                stored.baseOffset() < 0 ? -1 : stored.baseOffset() + i,
                stored.appendTimeMs() < 0 ? records.get(i).timestamp() : stored.appendTimeMs(),
                durability,
                stored.duplicate()));
  }
}

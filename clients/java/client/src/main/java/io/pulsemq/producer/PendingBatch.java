package io.pulsemq.producer;

import io.pulsemq.MqException;
import io.pulsemq.Partition;
import io.pulsemq.internal.Topic;
import io.pulsemq.internal.batch.BatchWriter;
import io.pulsemq.protocol.ProduceResponse;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.function.IntFunction;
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

  boolean hasAttributes() {
    return records.stream().anyMatch(PendingRecord::hasAttributes);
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
    buffer.succeed(records, results(partition, stored));
  }

  private IntFunction<SendResult> results(Partition partition, ProduceResponse stored) {
    SendResult.Durability[] levels = SendResult.Durability.values();
    SendResult.Durability durability = levels[Math.min(stored.durability(), levels.length - 1)];
    boolean scheduled = partition.topic().startsWith(Topic.SCHEDULE_PREFIX);
    Partition named =
        scheduled
            ? new Partition(partition.topic().substring(Topic.SCHEDULE_PREFIX.length()), 0)
            : partition;
    Map<Long, Long> duplicates = new HashMap<>();
    if (stored.dropped() != null) {
      stored.dropped().duplicates().forEach(each -> duplicates.put(each.position(), each.offset()));
    }
    return i -> {
      Long first = duplicates.isEmpty() ? null : duplicates.get((long) i);
      long offset = stored.baseOffset() < 0 || scheduled ? -1 : stored.baseOffset() + i;
      return new SendResult(
          named,
          first == null ? offset : first,
          stored.appendTimeMs() < 0 ? records.get(i).timestamp() : stored.appendTimeMs(),
          durability,
          stored.duplicate() || first != null,
          scheduled);
    };
  }
}

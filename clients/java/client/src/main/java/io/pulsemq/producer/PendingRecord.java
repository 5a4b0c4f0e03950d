package io.pulsemq.producer;

import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.batch.BatchWriter;
import java.time.Duration;
import org.jspecify.annotations.Nullable;

/**
 * A record from the sending until its result. The partition is -1 if the producer chooses; the id
 * stands in for a missing key.
 */
record PendingRecord(
    String topic,
    int partition,
    byte @Nullable [] key,
    long timestamp,
    byte[] body,
    boolean hasAttributes,
    long sentNanos,
    SendBuffer.Generation generation,
    SendFuture<SendResult> result)
    implements BatchWriter.Entry {
  boolean isPlacedByKey() {
    return partition < 0 && key != null;
  }

  int size() {
    return body.length + BatchWriter.RECORD_OVERHEAD_BYTES;
  }

  Deadline after(Duration duration) {
    return new Deadline(sentNanos + duration.toNanos());
  }
}

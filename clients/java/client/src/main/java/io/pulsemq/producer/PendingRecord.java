package io.pulsemq.producer;

import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.batch.BatchWriter;
import java.time.Duration;
import org.jspecify.annotations.Nullable;

/**
 * A record from the sending until its result. The partition is -1 if the producer chooses; the id
 * stands in for a missing key. If the body is in a pooled block, it must not be read once the
 * record has a result.
 *
 * @param key a copy of the key, kept only for a custom partitioner
 * @param keyHash -1 if there is no key
 */
record PendingRecord(
    String topic,
    int partition,
    byte @Nullable [] key,
    int keyHash,
    long timestamp,
    byte[] body,
    int bodyOffset,
    int bodySize,
    BlockPool.@Nullable Block block,
    boolean hasAttributes,
    long sentNanos,
    SendBuffer.Generation generation,
    SendFuture<SendResult> result)
    implements BatchWriter.Entry {
  boolean isPlacedByKey() {
    return partition < 0 && keyHash >= 0;
  }

  int size() {
    return bodySize + BatchWriter.RECORD_OVERHEAD_BYTES;
  }

  Deadline after(Duration duration) {
    return new Deadline(sentNanos + duration.toNanos());
  }
}

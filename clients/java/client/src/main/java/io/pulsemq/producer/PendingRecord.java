package io.pulsemq.producer;

import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.batch.BatchWriter;
import java.time.Duration;
import org.jspecify.annotations.Nullable;

/**
 * A record that is waiting for its result. Its ID stands in for a missing key. If the body is in a
 * pooled block, it must not be read once the record has a result.
 *
 * <p>A full buffer has hundreds of thousands of records, which the garbage collector has to copy.
 * To keep them small, consecutive records share the fields that they usually have in common.
 *
 * @param keyHash -1 if there is no key
 */
record PendingRecord(
    Shared shared, int keyHash, int bodyOffset, int bodySize, SendFuture<SendResult> result)
    implements BatchWriter.Entry {
  /**
   * The fields that consecutive records can share.
   *
   * @param partition -1 if the producer chooses
   * @param key a copy of the key, kept only for a custom partitioner
   * @param sentNanos when the first of the records was sent
   */
  record Shared(
      String topic,
      int partition,
      byte @Nullable [] key,
      long timestamp,
      byte[] body,
      BlockPool.@Nullable Block block,
      boolean hasAttributes,
      long sentNanos,
      SendBuffer.Generation generation) {}

  String topic() {
    return shared.topic;
  }

  int partition() {
    return shared.partition;
  }

  byte @Nullable [] key() {
    return shared.key;
  }

  @Override
  public long timestamp() {
    return shared.timestamp;
  }

  @Override
  public byte[] body() {
    return shared.body;
  }

  BlockPool.@Nullable Block block() {
    return shared.block;
  }

  @Override
  public boolean hasAttributes() {
    return shared.hasAttributes;
  }

  long sentNanos() {
    return shared.sentNanos;
  }

  SendBuffer.Generation generation() {
    return shared.generation;
  }

  boolean isPlacedByKey() {
    return partition() < 0 && keyHash >= 0;
  }

  int size() {
    return bodySize + BatchWriter.RECORD_OVERHEAD_BYTES;
  }

  Deadline after(Duration duration) {
    return new Deadline(sentNanos() + duration.toNanos());
  }
}

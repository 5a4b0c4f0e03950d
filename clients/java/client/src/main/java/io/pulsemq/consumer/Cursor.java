package io.pulsemq.consumer;

import io.pulsemq.Partition;
import io.pulsemq.Position;
import io.pulsemq.internal.Backoff;
import io.pulsemq.internal.batch.RecordBatch;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.UUID;
import org.jspecify.annotations.Nullable;

/**
 * One run of reading a partition. A seek or a pause replaces it by a new one, so that whatever is
 * still on its way for it can be told apart and dropped.
 */
final class Cursor {
  final Partition partition;
  final Backoff backoff = Backoff.retry();
  final Deque<RecordBatch> batches = new ArrayDeque<>();
  final Deque<ConsumerRecord> decoded = new ArrayDeque<>();

  /** NO_ID until it is known. An offset means nothing in a namesake. */
  UUID topicId;

  /** Where the application wanted to begin; null once it has been given a record. */
  @Nullable Position start;

  /**
   * Behind the last record that the application was given, and behind the last that was received.
   */
  Place given;

  Place received;

  /** Told after the records that were received before it. Nothing is received meanwhile. */
  @Nullable PartitionException notice;

  /** Where to go on after a notice that does not stop. */
  Place afterNotice = Place.UNKNOWN;

  long bytes;
  long highWatermark = -1;
  int checksumFailures;
  boolean paused;
  boolean stopped;
  boolean obsolete;
  boolean warned;

  Cursor(Partition partition, UUID topicId, @Nullable Position start, Place place) {
    this.partition = partition;
    this.topicId = topicId;
    this.start = start;
    given = start instanceof Position.Offset at ? Place.at(at.offset()) : place;
    received = given;
  }
}

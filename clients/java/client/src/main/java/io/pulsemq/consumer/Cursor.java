package io.pulsemq.consumer;

import io.pulsemq.Partition;
import io.pulsemq.Position;
import io.pulsemq.internal.Backoff;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.UUID;
import org.jspecify.annotations.Nullable;

/**
 * The state of reading one partition. A seek replaces the cursor, so that the responses that are
 * still in transit for the old one can be dropped.
 */
final class Cursor {
  final Partition partition;
  final Backoff backoff = Backoff.retry();
  final Deque<Buffered> batches = new ArrayDeque<>();

  /** The remaining records of the first batch, if it is partly taken. */
  @Nullable Deque<ConsumerRecord> decoded;

  /** The backoff after a temporary error has stopped the partition. It outlasts a seek. */
  Backoff resume = Backoff.resume();

  /** NO_ID until it is known. An offset means nothing in a namesake. */
  UUID topicId;

  /** Where the application wanted to begin; null once it has been given a record. */
  @Nullable Position start;

  /** The position after the last record that the application received. */
  Place given;

  /** The same position, or the end of a gap that starts there. */
  Place position;

  /** The position after the last batch from the broker. */
  Place received;

  /** Told after the records that were received before it. Nothing is received meanwhile. */
  @Nullable PartitionException notice;

  /** Where to go on after a notice that does not stop. */
  Place afterNotice = Place.UNKNOWN;

  /** The size of the largest recent batch, or 0 if it is unknown. */
  int batchBytes;

  /** Whether the partition has left the transport because it is paused. */
  boolean parked;

  /** How long handlers have run on this partition since they last ended its turn. */
  long handledNanos;

  /** The size of the batches that handlers have finished in this partition's turn. */
  long turnBytes;

  /** Whether the high watermark has been requested, to compute the lag. */
  boolean lookingUpEnd;

  long bytes;
  long highWatermark = -1;
  int checksumFailures;
  boolean paused;
  boolean stopped;
  boolean obsolete;

  Cursor(Partition partition, UUID topicId, @Nullable Position start, Place place) {
    this.partition = partition;
    this.topicId = topicId;
    this.start = start;
    given = start instanceof Position.Offset at ? Place.at(at.offset()) : place;
    received = given;
    position = given;
  }
}

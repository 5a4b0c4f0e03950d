package io.pulsemq;

import io.pulsemq.internal.Require;
import java.time.Instant;

/** A place in a partition. */
public sealed interface Position {
  /** The first record that is still kept. */
  Position EARLIEST = Edge.EARLIEST;

  /** Where the next record will be. */
  Position LATEST = Edge.LATEST;

  /** The record with this offset. */
  static Position offset(long offset) {
    return new Offset(Require.range("offset", offset, 0, Long.MAX_VALUE));
  }

  /** The first record at or after this time; the end if there is none. */
  static Position time(Instant time) {
    return new Time(time);
  }

  /** One of the two ends. */
  enum Edge implements Position {
    EARLIEST,
    LATEST
  }

  /** A place by offset. */
  record Offset(long offset) implements Position {}

  /** A place by time. */
  record Time(Instant time) implements Position {}
}

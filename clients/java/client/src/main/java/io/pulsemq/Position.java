package io.pulsemq;

import io.pulsemq.internal.Require;
import java.time.Instant;

/** A position in a partition. */
public sealed interface Position {
  /** The oldest retained message. */
  Position EARLIEST = Edge.EARLIEST;

  /** The end of the partition, where the next message will be written. */
  Position LATEST = Edge.LATEST;

  /** Returns the position of the message at this offset. */
  static Position offset(long offset) {
    return new Offset(Require.range("offset", offset, 0, Long.MAX_VALUE));
  }

  /**
   * Returns the position of the first message at or after this time, or the end of the partition if
   * there is none.
   */
  static Position time(Instant time) {
    return new Time(time);
  }

  /** The start or the end of a partition. */
  enum Edge implements Position {
    EARLIEST,
    LATEST
  }

  /** A position given as an offset. */
  record Offset(long offset) implements Position {}

  /** A position given as a timestamp. */
  record Time(Instant time) implements Position {}
}

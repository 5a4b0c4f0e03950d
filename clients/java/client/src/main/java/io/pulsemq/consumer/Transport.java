package io.pulsemq.consumer;

import io.pulsemq.internal.Connection;

/** How batches get to a {@link Fetcher}: by asking, or by being pushed. */
interface Transport {
  /** Delivers from where the cursor has received, until that fails or it is stopped. */
  void start(Cursor cursor, Connection leader);

  void stop(Cursor cursor);

  /** Says that the buffer has more room. */
  void refill();

  /** Says that the application has taken a batch from this cursor's buffer. */
  default void consumed(Cursor cursor) {
    refill();
  }

  /** Returns whether a partition that is not paused is waiting for room in the buffer. */
  boolean lacksRoom();

  void close();
}

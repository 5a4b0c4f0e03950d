package io.pulsemq.test;

import java.time.Duration;

/** Paces and limits a polling loop. */
final class Deadline {
  private final long end;

  Deadline(Duration timeout) {
    end = System.nanoTime() + timeout.toNanos();
  }

  /** Sleeps until the next poll, and returns false if the time is up. */
  boolean pause() {
    try {
      Thread.sleep(20);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new IllegalStateException("interrupted while waiting for the broker", e);
    }
    return end - System.nanoTime() > 0;
  }
}

package io.pulsemq.consumer;

import java.time.Duration;

/**
 * Limits the size of polls and batches, so that a slow application finishes each one well within
 * the poll interval. "The size of a poll" in docs/protocol/behaviour.md has the rules. In Java, the
 * application always sets its own limit too.
 */
final class PollLimit {
  /** The limit while the processing time is still unknown. */
  private static final int FIRST = 100;

  private final double budgetNanos;
  private int limit = FIRST;

  PollLimit(Duration interval) {
    budgetNanos = (interval.getSeconds() * 1e9 + interval.getNano()) / 4;
  }

  /** Returns the current limit, or {@code max} if that is smaller. */
  int atMost(int max) {
    return Math.min(max, limit);
  }

  /** Updates the limit after the application has processed at least one record. */
  void processed(int records, long nanos) {
    long fitting = (long) (records * budgetNanos / Math.max(1, nanos));
    limit = Math.clamp(Math.min(fitting, Math.max(limit, 4L * records)), 1, Integer.MAX_VALUE);
  }
}

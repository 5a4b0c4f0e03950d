package io.pulsemq.consumer;

import java.time.Duration;

/**
 * Limits the size of polls once a batch has outlasted the poll interval. Such a batch cannot be
 * committed, so it would repeat forever at the same size.
 */
final class PollLimit {
  private final double intervalNanos;
  private int limit = Integer.MAX_VALUE;
  private int count;
  private long returnedNanos;

  PollLimit(Duration interval) {
    intervalNanos = interval.getSeconds() * 1e9 + interval.getNano();
  }

  /** Returns the limit for a poll that starts now. */
  int next(long nowNanos) {
    double intervals = (nowNanos - returnedNanos) / intervalNanos;
    if (count > 0 && intervals > 1) {
      limit = Math.max(1, (int) (count / intervals / 4));
    } else if (intervals < 0.25) {
      limit = Math.max(limit, 2 * count);
    }
    count = 0;
    return limit;
  }

  /** Returns the current limit, or {@code max} if that is smaller. */
  int atMost(int max) {
    return Math.min(max, limit);
  }

  void returned(int records, long nowNanos) {
    count = records;
    returnedNanos = nowNanos;
  }
}

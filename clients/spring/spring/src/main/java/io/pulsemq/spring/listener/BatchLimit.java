package io.pulsemq.spring.listener;

import java.time.Duration;

/**
 * The size of a consumer group's batches if the application has not set one. It starts small, so
 * that a batch doesn't outlast a rebalance or a shutdown. See "The size of a poll" in
 * docs/protocol/behaviour.md.
 */
final class BatchLimit {
  static final int FIRST_LIMIT = 100;

  /** The longest time that batches grow to. It leaves room in a shutdown of 25 seconds. */
  private static final double SECONDS_MAX = 10;

  private final double budgetSeconds;
  private final double pollIntervalSeconds;
  private final int max;
  private int limit;
  private int lastCount;
  private double lastSeconds;

  /** Whether larger batches have taken longer. */
  private boolean scales;

  BatchLimit(int max, Duration rebalanceTimeout, Duration pollInterval) {
    this.max = max;
    limit = Math.min(max, FIRST_LIMIT);
    budgetSeconds = Math.min(seconds(rebalanceTimeout) / 2, SECONDS_MAX);
    pollIntervalSeconds = seconds(pollInterval);
  }

  private static double seconds(Duration time) {
    return time.getSeconds() + time.getNano() / 1e9;
  }

  int get() {
    return limit;
  }

  /** Adjusts the limit after the listener has processed a batch of at least one record. */
  void processed(int count, Duration time) {
    double seconds = seconds(time);
    int fits = (int) (count * budgetSeconds / seconds);
    boolean grew = lastCount > 0 && count >= 1.25 * lastCount;
    if (grew) {
      scales = seconds / lastSeconds - 1 > ((double) count / lastCount - 1) / 4;
    }
    if (grew && scales && fits < count) {
      limit = Math.max(lastCount, fits);
    } else {
      boolean mayDouble = !scales && 2 * seconds < pollIntervalSeconds;
      int target = mayDouble ? Math.max(fits, 2 * count) : fits;
      limit = Math.max(limit, Math.min(target, Math.min(4 * count, max)));
    }
    lastCount = count;
    lastSeconds = seconds;
  }
}

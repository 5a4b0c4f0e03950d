package io.pulsemq.queue;

import java.util.ArrayDeque;
import java.util.Collections;
import java.util.Deque;
import java.util.HashMap;
import java.util.Map;

/**
 * How many jobs a worker prefetches: "Prefetch" in docs/protocol/behaviour.md. All times are values
 * of {@link System#nanoTime}.
 */
final class Pace {
  private static final int JOBS_MAX = 8192;
  private static final int BYTES_MAX = 32 << 20;

  /** How long a prefetched job may wait here while another worker may be idle. */
  private static final long WAIT_NANOS = 100_000_000;

  /** The longest that a turn waits for a broker that delivers slowly. */
  private static final long TURN_DELAY_MAX_NANOS = 1_000_000_000;

  /** A worker near its broker finishes this many jobs first, so that a crash affects few others. */
  private static final int WARM_UP_JOBS = 32;

  /** The prefetch is at most this multiple of the recent jobs before the latest one. */
  private static final double GROWTH = 8;

  private final int concurrency;

  /** Each broker's shortest round trip. */
  private final Map<Long, Long> fastest = new HashMap<>();

  /** The longest of those. */
  private long roundTrip;

  private long total;
  private long finishedAt = Long.MIN_VALUE;

  /** The jobs that were finished in the busy time. */
  private double recent;

  private long busy;

  /** Earlier time has already been counted. */
  private long busyUntil = Long.MIN_VALUE;

  /** A moving average. */
  private double jobBytes = 1;

  /** When a job was last started or declined. */
  private long progressAt = Long.MAX_VALUE;

  /** The brokers whose jobs were declined. */
  private final Deque<Long> turns = new ArrayDeque<>();

  /** How long each broker took to confirm its last decline. */
  private final Map<Long, Long> delays = new HashMap<>();

  private long turn;
  private long turnEnds = Long.MIN_VALUE;

  Pace(int concurrency) {
    this.concurrency = concurrency;
  }

  /** Records a LEASE request. A late response shows that jobs are queuing for the link. */
  void responded(long node, long sent, long now) {
    long known = fastest.getOrDefault(node, Long.MAX_VALUE);
    if (now - sent < known) {
      fastest.put(node, now - sent);
      roundTrip = Collections.max(fastest.values());
    } else if (total > 0 && now - sent > known + WAIT_NANOS) {
      addBusy(sent + known, now, 1);
    }
  }

  void finished(int bytes, long arrived, long now) {
    // Both counts fade with time, and are gone after two horizons without a job.
    double keep = total == 0 ? 0 : Math.max(0, 1 - (now - finishedAt) / (2.0 * horizon()));
    recent = recent * keep + 1;
    busy = (long) (busy * keep);
    total++;
    finishedAt = now;
    jobBytes += (bytes + 1 - jobBytes) / 8;
    addBusy(arrived, now, concurrency);
  }

  /** Records the oldest job that has not started. A stall ends the prefetch. */
  void waiting(long arrived, long now) {
    if (now - Math.max(arrived, finishedAt) >= horizon()) {
      recent = 0;
    }
  }

  /** Returns whether to release the excess jobs, given when the oldest waiting job arrived. */
  boolean isHoarding(long excess, long arrived, long now) {
    return excess > prefetch() && now - arrived >= horizon();
  }

  void started(long now) {
    progressAt = now;
  }

  /** Returns whether to decline the surplus, given when the oldest waiting job arrived. */
  boolean shouldDecline(long arrived, long now) {
    return now - Math.min(arrived, progressAt) >= horizon();
  }

  void declined(long node, long now) {
    progressAt = now;
    if (!turns.contains(node)) {
      turns.add(node);
    }
  }

  /** Returns whether a broker may have the free room. Those with declined jobs go first. */
  boolean mayGrant(long node, long now) {
    if (!turns.isEmpty() && now >= turnEnds) {
      turn = turns.remove();
      turnEnds = now + Math.max(roundTrip, delays.getOrDefault(turn, 0L)) + WAIT_NANOS / 4;
    }
    return now >= turnEnds || node == turn;
  }

  /** Records how long a broker took to confirm a decline. A delivery takes about as long. */
  void confirmed(long node, long took) {
    delays.put(node, Math.min(took, TURN_DELAY_MAX_NANOS));
  }

  boolean isWarm() {
    return total > WARM_UP_JOBS || (total - 1) * roundTrip >= WAIT_NANOS;
  }

  int prefetch() {
    double jobs = Math.min(recent * horizon() / Math.max(busy, 1), GROWTH * (recent - 1));
    if (!isWarm() || jobs < Math.min(concurrency, JOBS_MAX)) {
      return 0;
    }
    return (int) Math.min(Math.min(jobs, JOBS_MAX), BYTES_MAX / jobBytes);
  }

  private long horizon() {
    return roundTrip + WAIT_NANOS;
  }

  /** Counts one share of the time since a moment, but no moment twice. */
  private void addBusy(long since, long now, int shares) {
    long start = Math.max(since, busyUntil);
    long share = Math.max(0, Math.min((now - since) / shares, now - start));
    busyUntil = start + share;
    busy += share;
    if (busy > horizon()) {
      recent *= (double) horizon() / busy;
      busy = horizon();
    }
  }
}

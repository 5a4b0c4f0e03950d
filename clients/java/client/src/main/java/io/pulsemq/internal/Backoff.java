package io.pulsemq.internal;

import io.pulsemq.MqException;
import java.time.Duration;
import java.util.concurrent.ThreadLocalRandom;

/** Pauses that double with each failure in a row, with jitter. Not thread-safe. */
public final class Backoff {
  private final long millisMin;
  private final long millisMax;
  private int failures;
  private int leaderMoves;

  private Backoff(long millisMin, long millisMax) {
    this.millisMin = millisMin;
    this.millisMax = millisMax;
  }

  /** Between attempts for one partition. */
  public static Backoff retry() {
    return new Backoff(20, 1000);
  }

  /** Between attempts to reach a broker or a coordinator, or to lease. */
  public static Backoff reconnect() {
    return new Backoff(50, 2000);
  }

  /** The pause after this failure; at least what the broker has asked for. */
  public Duration next(MqException failure) {
    long full = Math.min(millisMax, millisMin << failures);
    if (full < millisMax) {
      failures++;
    }
    long jittered = ThreadLocalRandom.current().nextLong(full / 2, full + 1);
    return Duration.ofMillis(Math.max(jittered, failure.details().waitMs()));
  }

  /** Returns true once after each move of the leader, so retries without a pause cannot spin. */
  boolean skipsFor(Topic.Leader leader) {
    boolean moved = leader.moves() != leaderMoves;
    leaderMoves = leader.moves();
    return moved;
  }

  /** Begins anew, after a success. */
  public void reset() {
    failures = 0;
  }
}

package io.pulsemq.internal;

import io.pulsemq.MqException;
import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.concurrent.ThreadLocalRandom;
import org.jspecify.annotations.Nullable;

/**
 * Pauses that double with each consecutive failure, with jitter. It logs why work is waiting, once
 * per cause, and logs again when the work resumes. Only {@link #cause} is thread-safe.
 */
public final class Backoff {
  /** A push can still report an error this long after a successful SUBSCRIBE or LEASE. */
  public static final Duration PUSH_ERROR_WINDOW = Duration.ofSeconds(1);

  private static final Logger LOG = ClientLogger.of(Backoff.class);

  private final long millisMin;
  private final long millisMax;
  private int failures;
  private int leaderMoves;
  private String subject = "";
  private volatile @Nullable MqException cause;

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

  /** Between attempts for a partition that a temporary error has stopped. */
  public static Backoff resume() {
    return new Backoff(2000, 10_000);
  }

  /** Logs a warning and returns true, unless the previous warning had the same cause. */
  public boolean warn(String subject, MqException failure) {
    MqException last = cause;
    if (last != null && last.kind() == failure.kind() && last.code() == failure.code()) {
      return false;
    }
    this.subject = subject;
    cause = failure;
    LOG.log(Level.WARNING, "{1}; retrying {0}", subject, failure.getMessage());
    return true;
  }

  /** Returns the cause of the last warning, or null if the work has resumed since. */
  public @Nullable MqException cause() {
    return cause;
  }

  /** Returns the next pause, and warns once the pauses have reached their maximum. */
  public Duration next(String subject, MqException failure) {
    if (millisMin << failures >= millisMax) {
      warn(cause == null ? subject : this.subject, failure);
    }
    return next(failure);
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

  /** Starts over after a success. */
  public void reset() {
    failures = 0;
    if (cause != null) {
      cause = null;
      LOG.log(Level.INFO, "resumed {0}", subject);
    }
  }
}

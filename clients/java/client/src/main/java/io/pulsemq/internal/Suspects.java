package io.pulsemq.internal;

import static java.util.concurrent.CompletableFuture.completedFuture;

import java.net.SocketTimeoutException;
import java.time.Duration;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;

/**
 * Polls for the successors of a suspected broker, at the pace of the failure timeout. Silence is
 * counted in ticks, since a pause of this process is not the broker's fault.
 */
final class Suspects {
  /** The interval between polls grows with the outage. A response may take the longest interval. */
  private static final long POLL_MIN_MILLIS = 25;

  private static final long POLL_MAX_MILLIS = 1000;

  private final ConnectionPool pool;
  private final Metadata metadata;
  private final Silence silence;
  private final Set<Long> polling = ConcurrentHashMap.newKeySet();

  Suspects(ConnectionPool pool, Metadata metadata) {
    this.pool = pool;
    this.metadata = metadata;
    silence = metadata.silence;
  }

  /** Ticks until the pool is closed. */
  void watch() {
    pool.after(silence.tick(), this::watch);
    tick();
  }

  void tick() {
    silence.count(pool.open()).forEach(Connection::ping);
    for (long node : silence.suspects(pool.open())) {
      if (polling.add(node)) {
        pollAbout(node, System.nanoTime());
      }
    }
  }

  /** Polls until a broker leads nothing or is no longer suspected. */
  private void pollAbout(long node, long began) {
    if (!silence.suspects(pool.open()).contains(node)) {
      polling.remove(node);
      return;
    }
    CompletableFuture<?> poll =
        metadata.ledBy(node).isEmpty() ? completedFuture(null) : metadata.pollAbout(node);
    poll.orTimeout(POLL_MAX_MILLIS, TimeUnit.MILLISECONDS)
        .whenComplete((done, error) -> pool.execute(() -> afterPoll(node, began)));
  }

  private void afterPoll(long node, long began) {
    if (metadata.ledBy(node).isEmpty()) {
      silence.dismiss(node);
      polling.remove(node);
      leaveIfDeposed(node);
      return;
    }
    long outage = TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - began);
    long pause = Math.clamp(outage / 16, POLL_MIN_MILLIS, POLL_MAX_MILLIS);
    pool.after(Duration.ofMillis(pause), () -> pollAbout(node, began));
  }

  /** Silence alone proves nothing after so short a time: the broker or the link may be slow. */
  private void leaveIfDeposed(long node) {
    if (!silence.isDeposed(node, pool.open())) {
      return;
    }
    for (Connection connection : pool.open()) {
      if (connection.hello().nodeId() == node) {
        connection.close(
            new SocketTimeoutException(
                "the broker stopped responding while other nodes still respond"));
      }
    }
  }
}

package io.pulsemq.internal;

import java.time.Duration;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;

/**
 * Knows which brokers are suspected, in a cluster that reports its failure timeout. It watches each
 * broker as a whole, so that one PING serves all connections to it.
 */
final class Silence {
  private static final long TIMEOUT_MIN_MILLIS = 80;
  private static final long TIMEOUT_MAX_MILLIS = 1000;

  /** A broker is pinged after half a timeout of silence, and suspected after a whole one. */
  private static final int TICKS_PER_TIMEOUT = 4;

  private static final int PING_TICKS = 2;

  /** How long a broker stays suspected after a request has failed there. */
  private static final Duration SUSPECT_FOR = Duration.ofSeconds(3);

  /** By broker, the silence while something was waiting. */
  private final Map<Long, Integer> ticks = new HashMap<>();

  /** The brokers that lost a partition during that silence. */
  private final Set<Long> demoted = new HashSet<>();

  private final Map<Long, Deadline> failedUntil = new HashMap<>();

  /** By suspect, the metadata version of its topics. */
  private final Map<Long, Long> polledEpochs = new HashMap<>();

  private volatile long timeoutMillis;

  /** Returns the failure timeout, or 0 if the cluster does not report one. */
  long timeoutMillis() {
    return timeoutMillis;
  }

  Duration tick() {
    long timeout = timeoutMillis;
    return Duration.ofMillis((timeout > 0 ? timeout : TIMEOUT_MAX_MILLIS) / TICKS_PER_TIMEOUT);
  }

  void learn(long millis) {
    timeoutMillis = millis == 0 ? 0 : Math.clamp(millis, TIMEOUT_MIN_MILLIS, TIMEOUT_MAX_MILLIS);
  }

  /** Records that a broker has lost a partition to another one. */
  synchronized void demote(long node) {
    if (timeoutMillis > 0) {
      demoted.add(node);
    }
  }

  /** Records that a leader is unreachable, or has stepped down without naming a successor. */
  synchronized void suspect(long node) {
    if (timeoutMillis > 0 && node != 0) {
      failedUntil.put(node, Deadline.after(SUSPECT_FOR));
      polledEpochs.remove(node);
    }
  }

  /** Forgets the failures of a broker that no longer leads anything. */
  synchronized void dismiss(long node) {
    failedUntil.remove(node);
  }

  synchronized void polled(long node, long epoch) {
    polledEpochs.put(node, epoch);
  }

  /** Returns whether a suspect's topics were refreshed at this metadata version. */
  synchronized boolean wasPolled(long node, long epoch) {
    return Long.valueOf(epoch).equals(polledEpochs.get(node));
  }

  /**
   * Counts one tick, and returns the connections to ping: of each silent broker, the quietest one
   * that is waiting.
   */
  synchronized List<Connection> count(Set<Connection> open) {
    Set<Long> heard = new HashSet<>();
    Map<Long, Connection> waiting = new HashMap<>();
    for (Connection connection : open) {
      long node = connection.hello().nodeId();
      if (connection.wasHeard.getAndSet(false)) {
        heard.add(node);
      } else if (timeoutMillis > 0 && !connection.isIdle()) {
        waiting.merge(
            node, connection, (a, b) -> a.silentTicks.get() >= b.silentTicks.get() ? a : b);
      }
    }
    waiting.keySet().removeAll(heard);
    ticks.keySet().retainAll(waiting.keySet());
    demoted.retainAll(waiting.keySet());
    waiting.keySet().forEach(node -> ticks.merge(node, 1, Integer::sum));
    return waiting.values().stream()
        .filter(each -> ticks.getOrDefault(each.hello().nodeId(), 0) == PING_TICKS)
        .toList();
  }

  synchronized Set<Long> suspects(Set<Connection> open) {
    failedUntil.values().removeIf(Deadline::passed);
    Set<Long> suspects = new HashSet<>(failedUntil.keySet());
    suspects.addAll(silent(open));
    return suspects;
  }

  /** Returns the brokers that have been silent for the failure timeout, and still are. */
  synchronized Set<Long> silent(Set<Connection> open) {
    Set<Long> silent = new HashSet<>(ticks.keySet());
    silent.removeIf(node -> !isSilent(node, open));
    return silent;
  }

  /** Returns whether a broker has lost a partition while silent, and is still silent. */
  synchronized boolean isDeposed(long node, Set<Connection> open) {
    return demoted.contains(node) && isSilent(node, open);
  }

  private boolean isSilent(long node, Set<Connection> open) {
    return ticks.getOrDefault(node, 0) >= TICKS_PER_TIMEOUT
        && open.stream().noneMatch(each -> each.hello().nodeId() == node && each.wasHeard.get());
  }
}

package io.pulsemq.internal;

import io.pulsemq.protocol.MetadataTopic;
import java.net.SocketTimeoutException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;

/**
 * Leaves a broker that hangs: "A silent leader" in docs/protocol/behaviour.md. Silence is counted
 * in ticks, since a pause of this process is not the broker's fault.
 */
final class Failover {
  static final Duration TICK = Duration.ofMillis(250);
  private static final int PING_TICKS = 3;
  private static final int STALLED_TICKS = 8;
  private static final int ANSWER_WAIT_MILLIS = 1000;

  private final ConnectionPool pool;
  private final Metadata metadata;

  /** The brokers about which a question is unanswered. */
  private final Set<Long> asking = ConcurrentHashMap.newKeySet();

  private boolean watchingSuspects;

  Failover(ConnectionPool pool, Metadata metadata) {
    this.pool = pool;
    this.metadata = metadata;
  }

  /**
   * Counts one tick and pings the silent connections. Traffic from a broker also counts for its
   * idle connections. Those are pinged a tick later, so that the response on a busy connection
   * arrives first.
   */
  static List<CompletableFuture<?>> probe(List<Connection> connections) {
    Set<Long> heard =
        connections.stream()
            .filter(each -> each.silentTicks.get() == 0)
            .map(each -> each.hello().nodeId())
            .collect(Collectors.toSet());
    List<CompletableFuture<?>> pings = new ArrayList<>();
    for (Connection connection : connections) {
      boolean idle = connection.isIdle();
      if (idle && heard.contains(connection.hello().nodeId())) {
        connection.silentTicks.set(0);
      }
      int ticks = connection.silentTicks.incrementAndGet();
      if (ticks == PING_TICKS + 1 || (ticks == PING_TICKS && !idle)) {
        pings.add(connection.ping());
      }
    }
    return pings;
  }

  void tick() {
    if (metadata.silence.timeoutMillis() > 0 && !watchingSuspects) {
      watchingSuspects = true;
      new Suspects(pool, metadata).watch();
    }
    List<Connection> watched =
        pool.open().stream()
            .filter(each -> !pool.nodesBut(each.hello().nodeId()).isEmpty())
            .toList();
    probe(watched);
    for (Connection connection : watched) {
      long node = connection.hello().nodeId();
      if (connection.silentTicks.get() >= STALLED_TICKS && asking.add(node)) {
        pool.to(ConnectionPool.pick(pool.nodesBut(node)), Lane.PRODUCE)
            .thenCompose(other -> metadata.refreshLedBy(node, other))
            .thenAccept(topics -> leaveIfDeposed(node, topics))
            .orTimeout(ANSWER_WAIT_MILLIS, TimeUnit.MILLISECONDS)
            .whenComplete((done, error) -> asking.remove(node));
      }
    }
  }

  private void leaveIfDeposed(long node, List<MetadataTopic> topics) {
    if (topics.stream()
        .flatMap(topic -> topic.partitions().stream())
        .anyMatch(each -> each.leader() == node && each.replicas().size() > 1)) {
      return;
    }
    for (Connection connection : pool.open()) {
      if (connection.hello().nodeId() == node && connection.silentTicks.get() >= STALLED_TICKS) {
        connection.close(
            new SocketTimeoutException(
                "the broker stopped responding while other nodes still respond"));
      }
    }
  }
}

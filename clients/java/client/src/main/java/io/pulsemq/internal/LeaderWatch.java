package io.pulsemq.internal;

import static java.util.concurrent.CompletableFuture.completedFuture;
import static java.util.concurrent.TimeUnit.MILLISECONDS;

import io.pulsemq.protocol.MetadataResponse;
import java.net.SocketTimeoutException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.TimeoutException;
import org.jspecify.annotations.Nullable;

/**
 * Keeps a METADATA request waiting at one broker, which responds when leaders change: "A silent
 * leader" in docs/protocol/behaviour.md. A client has two watches, so that one of them reports the
 * failure of the other's broker. Only the pool's thread uses the mutable fields.
 */
final class LeaderWatch {
  /** Limits one round. The broker waits for up to a second of it. */
  static final Duration TIMEOUT = Duration.ofSeconds(2);

  /** The least time between rounds without news, in case a broker rejects them or doesn't wait. */
  private static final Duration INTERVAL = Duration.ofMillis(250);

  /** How many intervals a broker that is no longer needed may take to show that it is alive. */
  private static final int PING_INTERVALS = 6;

  private final ConnectionPool pool;
  private final Metadata metadata;
  private final List<LeaderWatch> all;

  /** The watched broker, or 0 if there is none. */
  private long node;

  private boolean failed;

  private LeaderWatch(ConnectionPool pool, Metadata metadata, List<LeaderWatch> all) {
    this.pool = pool;
    this.metadata = metadata;
    this.all = all;
  }

  /** Starts both watches after a pause, so that a short-lived client doesn't connect for them. */
  static void start(ConnectionPool pool, Metadata metadata) {
    List<LeaderWatch> all = new ArrayList<>();
    all.add(new LeaderWatch(pool, metadata, all));
    all.add(new LeaderWatch(pool, metadata, all));
    all.forEach(watch -> pool.after(INTERVAL, watch::beginRound));
  }

  private void beginRound() {
    if (failed || node == 0) {
      move();
    }
    if (node == 0) {
      pool.after(INTERVAL, this::beginRound);
      return;
    }
    Deadline next = Deadline.after(INTERVAL);
    long known = metadata.readAt();
    // An error in the stage, such as a thread that can't start, fails only this round.
    CompletableFuture<Connection> connecting = completedFuture(node).thenCompose(pool::forWatch);
    connecting
        .thenCompose(broker -> metadata.watch(broker, known))
        .orTimeout(TIMEOUT.toMillis(), MILLISECONDS)
        .thenCompose(response -> follow(connecting.resultNow(), response, known))
        .whenComplete(
            (news, error) -> {
              Duration pause = error == null && news ? Duration.ZERO : next.remaining();
              pool.execute(() -> endRound(connecting, error, pause));
            });
  }

  private void endRound(
      CompletableFuture<Connection> connecting, @Nullable Throwable error, Duration pause) {
    pool.after(pause, this::beginRound);
    failed = error != null;
    if (error != null && connecting.state() == Future.State.SUCCESS) {
      Connection broker = connecting.resultNow();
      broker.watchedEpoch = 0;
      if (error.getCause() instanceof TimeoutException) {
        leaveIfSilent(broker, List.of());
      }
    }
  }

  /** Moves to a random broker that no watch has. A new watch prefers one that is connected. */
  private void move() {
    List<Long> brokers = metadata.brokers();
    List<Long> free =
        brokers.stream().filter(each -> all.stream().noneMatch(w -> w.node == each)).toList();
    List<Long> connected = free.stream().filter(pool::isConnected).toList();
    if (!free.isEmpty()) {
      node = ConnectionPool.pick(node == 0 && !connected.isEmpty() ? connected : free);
    } else if (!brokers.contains(node)) {
      node = 0;
    }
  }

  /** Follows the new leaders, and returns whether the response reported any. */
  private CompletableFuture<Boolean> follow(
      Connection broker, MetadataResponse response, long known) {
    broker.watchedEpoch = response.metadataEpoch();
    if (response.sameLeaders() || response.metadataEpoch() <= known) {
      checkOthers(broker, response.silentNodes(), false);
      return completedFuture(false);
    }
    return metadata
        .readTopics(broker, response.metadataEpoch())
        .thenApply(
            done -> {
              checkOthers(broker, response.silentNodes(), true);
              return true;
            });
  }

  /** A broker without news may itself be cut off, so a PING must confirm its silent nodes. */
  private void checkOthers(Connection watched, List<Long> silent, boolean news) {
    for (Connection other : pool.open()) {
      if (other != watched && (news || silent.contains(other.hello().nodeId()))) {
        leaveIfSilent(other, news ? silent : List.of());
      }
    }
  }

  /**
   * Closes a connection to a silent broker, so that its requests go to the new leaders. The leader
   * of a replicated partition stays connected, because the cluster decides when it has failed.
   */
  private void leaveIfSilent(Connection connection, List<Long> silent) {
    long id = connection.hello().nodeId();
    List<Topic> led = metadata.ledBy(id);
    if (led.isEmpty() && silent.contains(id)) {
      leave(connection);
    } else if (led.stream().noneMatch(Topic::replicated)) {
      long pingedNanos = System.nanoTime();
      connection.ping();
      leaveUnlessHeard(connection, pingedNanos, PING_INTERVALS);
    }
  }

  /** Counts time in intervals, because a pause of this process is not the broker's fault. */
  private void leaveUnlessHeard(Connection connection, long pingedNanos, int intervals) {
    if (connection.heardSince(pingedNanos)) {
      return;
    }
    if (intervals == 0) {
      leave(connection);
    } else {
      pool.after(INTERVAL, () -> leaveUnlessHeard(connection, pingedNanos, intervals - 1));
    }
  }

  private static void leave(Connection connection) {
    String reason = "the broker stopped responding while other nodes still respond";
    connection.close(new SocketTimeoutException(reason));
  }
}

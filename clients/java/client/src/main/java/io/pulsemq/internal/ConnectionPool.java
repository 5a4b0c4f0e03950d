package io.pulsemq.internal;

import static java.util.concurrent.CompletableFuture.completedFuture;
import static java.util.concurrent.CompletableFuture.failedFuture;

import io.pulsemq.Credentials;
import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.HelloResponse;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;
import java.util.concurrent.ThreadLocalRandom;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/** One connection for each broker and lane, made when it is needed, with a back-off. */
final class ConnectionPool {
  /** In place of a node's id: whichever broker answers first. */
  private static final long ANY = 0;

  private static final Duration KEEPALIVE_DEFAULT = Duration.ofSeconds(3);
  private static final Duration KEEPALIVE_MIN = Duration.ofSeconds(1);
  private static final Duration WATCH_PAUSE = Duration.ofMinutes(1);

  private final ClientSettings settings;
  private final Loop supervisor = new Loop("keepalive", new Object());
  private final Map<Connection, Lane> open = new ConcurrentHashMap<>();
  private final Map<Key, Slot> slots = new HashMap<>();
  private final Map<Long, Address> advertised = new HashMap<>();
  private final Map<Long, Address> answeredAt = new HashMap<>();
  private final Map<Lane, Duration> keepalives = new ConcurrentHashMap<>();
  private final RejectedPassword rejected = new RejectedPassword();
  private boolean closed;

  /** The error of the last sign-in, if the broker rejected the credentials. */
  private volatile @Nullable MqException rejection;

  /** Until then, no watch repeats a rejected sign-in. */
  volatile Deadline watchPause = Deadline.after(Duration.ZERO);

  private record Key(long node, Lane lane) {}

  private static final class Slot {
    final Backoff backoff = Backoff.reconnect();
    volatile Deadline notBefore = Deadline.after(Duration.ZERO);
    @Nullable Connection connection;
    @Nullable CompletableFuture<Connection> dialing;

    boolean isOpen() {
      return connection != null && connection.isOpen();
    }
  }

  ConnectionPool(ClientSettings settings) {
    this.settings = settings;
    supervisor.every(
        Duration.ofMillis(100),
        () -> open.forEach((connection, lane) -> connection.supervise(keepalive(lane))));
  }

  Duration keepalive(Lane lane) {
    Duration explicit = settings.keepalive();
    return explicit != null ? explicit : keepalives.getOrDefault(lane, KEEPALIVE_DEFAULT);
  }

  /** Shortens a lane's default keepalive, so that a dead connection leaves time for 3 attempts. */
  synchronized void fitKeepalive(Lane lane, Duration limit) {
    Duration fitting = Collections.max(List.of(KEEPALIVE_MIN, limit.dividedBy(9)));
    keepalives.put(lane, Collections.min(List.of(keepalive(lane), fitting)));
  }

  /** Runs a task later, unless the pool is closed by then. */
  void after(Duration delay, Runnable task) {
    supervisor.after(delay, task);
  }

  /** Runs a task on the pool's thread, which holds no producer's or consumer's lock. */
  void execute(Runnable task) {
    supervisor.execute(task);
  }

  Set<Connection> open() {
    return open.keySet();
  }

  synchronized List<Long> nodes() {
    return List.copyOf(advertised.keySet());
  }

  synchronized void advertise(long node, Address address) {
    Address reached = answeredAt.get(node);
    boolean mapped = settings.portMapped() && reached != null && settings.seeds().contains(reached);
    advertised.put(node, mapped ? reached : address);
  }

  /** Ends the reconnect backoff of a node that has become a leader, and so must be running. */
  synchronized void endBackoff(long node) {
    for (Lane lane : Lane.values()) {
      slot(node, lane).notBefore = Deadline.after(Duration.ZERO);
    }
    notifyAll();
  }

  synchronized boolean isConnected(long node) {
    return slot(node, Lane.PRODUCE).isOpen();
  }

  /** Returns an open connection if there is one, preferably of the watch with the highest epoch. */
  synchronized CompletableFuture<Connection> any() {
    List<Connection> usable = new ArrayList<>();
    slots.forEach(
        (key, slot) -> {
          if (key.lane == Lane.PRODUCE && slot.isOpen()) {
            usable.add(slot.connection);
          }
        });
    if (usable.isEmpty()) {
      return to(ANY, Lane.PRODUCE);
    }
    Collections.shuffle(usable);
    return completedFuture(Collections.max(usable, Comparator.comparingLong(c -> c.watchedEpoch)));
  }

  /**
   * Connects a watch. A watch retries rejected credentials only after a pause, and only if the
   * client is still connected elsewhere. It doesn't count toward a {@link RejectedPassword}.
   */
  synchronized CompletableFuture<Connection> forWatch(long node) {
    MqException failure = rejection;
    return failure == null || isConnected(node) || (watchPause.passed() && !open.isEmpty())
        ? to(node, Lane.PRODUCE, true)
        : failedFuture(failure);
  }

  CompletableFuture<Connection> to(long node, Lane lane) {
    return to(node, lane, false);
  }

  private synchronized CompletableFuture<Connection> to(long node, Lane lane, boolean forWatch) {
    if (closed) {
      return failedFuture(Cluster.closedError());
    }
    Slot slot = slot(node, lane);
    if (slot.isOpen()) {
      return completedFuture(slot.connection);
    }
    if (slot.dialing == null) {
      Executor thread = task -> Loop.threads("connect").newThread(task).start();
      slot.dialing = CompletableFuture.supplyAsync(() -> fill(slot, node, lane, forWatch), thread);
    }
    return slot.dialing;
  }

  private Slot slot(long node, Lane lane) {
    return slots.computeIfAbsent(new Key(node, lane), key -> new Slot());
  }

  private Connection fill(Slot slot, long node, Lane lane, boolean forWatch) {
    try {
      slot.notBefore.await(this, () -> closed || slot.notBefore.passed());
      Connection connection = dial(node, lane, forWatch);
      slot.backoff.reset();
      return connection;
    } catch (MqException e) {
      if (e.temporary() && !e.retriable() && hasConnected()) {
        slot.backoff.warn("connections to " + (node == ANY ? "the cluster" : "node " + node), e);
      }
      slot.notBefore = Deadline.after(slot.backoff.next(e));
      throw e;
    } finally {
      synchronized (this) {
        slot.dialing = null;
      }
    }
  }

  private Connection dial(long node, Lane lane, boolean forWatch) {
    MqException failure = null;
    for (Address address : candidates(node)) {
      try {
        return admit(signIn(address, forWatch), node, lane);
      } catch (MqException e) {
        // A refused login says more than an address where nobody listens.
        if (failure == null || failure.retriable()) {
          failure = failure == null ? e : new MqException(failure.getMessage(), e);
        }
      }
    }
    if (failure == null) {
      throw new MqException(Kind.CONNECTION, "the address of node " + node + " is unknown");
    }
    throw node == ANY ? failure : DialErrors.ofNode(node, failure, reachedBefore(node));
  }

  private Connection signIn(Address address, boolean forWatch) {
    try {
      Connection connection = Dialer.dial(address, settings);
      rejection = null;
      rejected.accepted();
      return connection;
    } catch (MqException e) {
      if (e.code() == Code.UNAUTHENTICATED) {
        watchPause = Deadline.after(WATCH_PAUSE);
        rejection = e;
      }
      // Tokens and certificates are loaded again for each attempt, so only a password is fixed.
      boolean fixed = settings.credentials() instanceof Credentials.User;
      throw fixed && !forWatch ? rejected.failed(e, System.nanoTime()) : e;
    }
  }

  synchronized boolean hasConnected() {
    return !answeredAt.isEmpty();
  }

  private synchronized boolean reachedBefore(long node) {
    return answeredAt.containsKey(node);
  }

  private synchronized List<Address> candidates(long node) {
    if (closed) {
      throw Cluster.closedError();
    }
    Stream<Address> addresses =
        node == ANY
            ? Stream.concat(settings.seeds().stream(), advertised.values().stream())
            : Stream.of(advertised.get(node), answeredAt.get(node));
    return addresses.filter(Objects::nonNull).distinct().toList();
  }

  private synchronized Connection admit(Connection connection, long wanted, Lane lane) {
    HelloResponse hello = connection.hello();
    MqException refusal = null;
    if (closed) {
      refusal = Cluster.closedError();
    } else if (open().stream()
        .anyMatch(old -> !old.hello().clusterId().equals(hello.clusterId()))) {
      refusal =
          new MqException(
              Kind.CONNECTION, connection.address() + " belongs to a different cluster");
    } else if (wanted != ANY && wanted != hello.nodeId()) {
      String text = connection.address() + " is not node " + wanted + DialErrors.CHECK_SETTINGS;
      refusal = new MqException(Kind.CONNECTION, text);
    }
    if (refusal != null) {
      connection.close(refusal);
      throw refusal;
    }
    answeredAt.put(hello.nodeId(), connection.address());
    Slot slot = slot(hello.nodeId(), lane);
    if (slot.isOpen()) {
      connection.close(new MqException(Kind.CLOSED, "duplicate connection"));
    } else {
      slot.connection = connection;
      open.put(connection, lane);
      connection.ended().thenRun(() -> open.remove(connection));
    }
    return slot.connection;
  }

  void close() {
    synchronized (this) {
      closed = true;
      notifyAll();
    }
    supervisor.close();
    open().forEach(connection -> connection.close(Cluster.closedError()));
  }

  static <T> T pick(List<T> choices) {
    return choices.get(ThreadLocalRandom.current().nextInt(choices.size()));
  }
}

package io.pulsemq.internal;

import static java.util.concurrent.CompletableFuture.completedFuture;
import static java.util.concurrent.CompletableFuture.failedFuture;

import io.pulsemq.Credentials;
import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.protocol.HelloResponse;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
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

  final Silence silence = new Silence();

  private final ClientSettings settings;
  private final Loop supervisor = new Loop("keepalive", new Object());
  private final Map<Connection, Lane> open = new ConcurrentHashMap<>();
  private final Map<Key, Slot> slots = new HashMap<>();
  private final Map<Long, Address> advertised = new HashMap<>();
  private final Map<Long, Address> answeredAt = new HashMap<>();
  private final Map<Lane, Duration> keepalives = new ConcurrentHashMap<>();
  private final RejectedPassword rejected = new RejectedPassword();
  private boolean closed;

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

  /** Runs a task until the pool is closed. */
  void every(Duration period, Runnable task) {
    supervisor.every(period, task);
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

  synchronized List<Long> nodesBut(long node) {
    return advertised.keySet().stream().filter(each -> each != node).toList();
  }

  synchronized void advertise(long node, Address address) {
    Address reached = answeredAt.get(node);
    boolean mapped = settings.portMapped() && reached != null && settings.seeds().contains(reached);
    advertised.put(node, mapped ? reached : address);
  }

  /** Connects to one more broker: the one that is asked may be cut off from the others. */
  synchronized void widen() {
    if (advertised.size() > 1) {
      to(pick(List.copyOf(advertised.keySet())), Lane.PRODUCE);
    }
  }

  /** Ends the reconnect backoff of a node that has become a leader, and so must be running. */
  synchronized void endBackoff(long node) {
    for (Lane lane : Lane.values()) {
      slot(node, lane).notBefore = Deadline.after(Duration.ZERO);
    }
    notifyAll();
  }

  /** Returns whether a node that is being dialed has lost this connection, or has none at all. */
  synchronized boolean mayBeDown(long node, Lane lane) {
    return slot(node, lane).connection != null
        || open().stream().noneMatch(each -> each.hello().nodeId() == node);
  }

  /** Returns an open connection if there is one. A silent node is the last resort. */
  synchronized CompletableFuture<Connection> any() {
    List<Connection> responsive = connectedBut(silence.silent(open()));
    List<Connection> usable = responsive.isEmpty() ? connectedBut(Set.of()) : responsive;
    if (!usable.isEmpty()) {
      return completedFuture(pick(usable));
    }
    widen(); // The first seed may be a node that has just sent this client away.
    return to(ANY, Lane.PRODUCE);
  }

  /** Returns a connection to another node, preferably not a silent one. There must be another. */
  synchronized CompletableFuture<Connection> anyBut(long node) {
    if (node == ANY) {
      return any();
    }
    Set<Long> avoided = new HashSet<>(silence.silent(open()));
    avoided.add(node);
    List<Connection> usable = connectedBut(avoided);
    if (!usable.isEmpty()) {
      return completedFuture(pick(usable));
    }
    List<Long> others = nodesBut(node);
    List<Long> preferred = others.stream().filter(each -> !avoided.contains(each)).toList();
    return to(pick(preferred.isEmpty() ? others : preferred), Lane.PRODUCE);
  }

  private List<Connection> connectedBut(Set<Long> avoided) {
    List<Connection> connections = new ArrayList<>();
    slots.forEach(
        (key, slot) -> {
          if (!avoided.contains(key.node) && key.lane == Lane.PRODUCE && slot.isOpen()) {
            connections.add(slot.connection);
          }
        });
    return connections;
  }

  synchronized CompletableFuture<Connection> to(long node, Lane lane) {
    if (closed) {
      return failedFuture(Cluster.closedError());
    }
    Slot slot = slot(node, lane);
    if (slot.isOpen()) {
      return completedFuture(slot.connection);
    }
    if (slot.dialing == null) {
      Executor thread = task -> Loop.threads("connect").newThread(task).start();
      slot.dialing = CompletableFuture.supplyAsync(() -> fill(slot, node, lane), thread);
    }
    return slot.dialing;
  }

  private Slot slot(long node, Lane lane) {
    return slots.computeIfAbsent(new Key(node, lane), key -> new Slot());
  }

  private Connection fill(Slot slot, long node, Lane lane) {
    try {
      slot.notBefore.await(this, () -> closed || slot.notBefore.passed());
      Connection connection = dial(node, lane);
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

  private Connection dial(long node, Lane lane) {
    MqException failure = null;
    for (Address address : candidates(node)) {
      try {
        return admit(signIn(address), node, lane);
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

  private Connection signIn(Address address) {
    try {
      Connection connection = Dialer.dial(address, settings);
      rejected.accepted();
      return connection;
    } catch (MqException e) {
      // Tokens and certificates are loaded again for each attempt, so only a password is fixed.
      boolean fixed = settings.credentials() instanceof Credentials.User;
      throw fixed ? rejected.failed(e, System.nanoTime()) : e;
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

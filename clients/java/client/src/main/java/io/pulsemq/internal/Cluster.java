package io.pulsemq.internal;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.CompletableFuture.completedFuture;
import static java.util.concurrent.CompletableFuture.failedFuture;

import io.pulsemq.Credentials;
import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.Partition;
import io.pulsemq.Position;
import io.pulsemq.producer.Partitioner;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.ListOffsetsItem;
import io.pulsemq.protocol.ListOffsetsRequest;
import io.pulsemq.protocol.ListOffsetsResponse;
import io.pulsemq.protocol.MetadataResponse;
import io.pulsemq.protocol.OffsetKind;
import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.Supplier;

/** Finds the broker for a request, and knows what has to be closed with the client. */
public final class Cluster {
  /** The topic whose leaders coordinate the groups. */
  public static final String GROUPS_TOPIC = "__groups";

  /** In place of a leader epoch. */
  public static final int NO_EPOCH = -1;

  private static final Logger LOG = ClientLogger.of(Cluster.class);

  private final ClientSettings settings;
  private final ConnectionPool pool;
  private final Metadata metadata;
  private final Declarations declarations = new Declarations();
  private final SendFailures sendFailures = new SendFailures();
  private final TransactionNames transactionNames = new TransactionNames(this);
  private final Map<Object, Consumer<Deadline>> children = new ConcurrentHashMap<>();
  private final Map<Object, Consumer<Deadline>> producers = new ConcurrentHashMap<>();
  private volatile boolean closed;
  private volatile boolean producersClosed;
  private volatile Deadline quietUntil = Deadline.after(Duration.ZERO);

  /** A connection to a partition's leader, and the id that the topic has now. */
  public record Route(UUID topicId, Connection connection) {}

  /** Connects to nobody yet. */
  public Cluster(ClientSettings settings) {
    this.settings = settings;
    pool = new ConnectionPool(settings);
    metadata = new Metadata(pool, declarations);
    metadata.severalBrokers.thenRun(() -> LeaderWatch.start(pool, metadata));
  }

  /** The client's settings. */
  public ClientSettings settings() {
    return settings;
  }

  /** The cache of topics. */
  public Metadata metadata() {
    return metadata;
  }

  /** Returns the topics and groups that are about to be created. */
  public Declarations declarations() {
    return declarations;
  }

  /** Returns the list of brokers, or throws unless at least half of them respond. */
  public MetadataResponse probeBrokers(Deadline deadline) {
    return new BrokerProbe(pool, metadata).run(deadline);
  }

  /** Returns the failed sends that a flush or close has yet to report. */
  public SendFailures sendFailures() {
    return sendFailures;
  }

  /** Returns the client's pool of transactional IDs. */
  public TransactionNames transactionNames() {
    return transactionNames;
  }

  /** Makes a lane notice a dead connection soon enough to retry within this time. */
  public void fitKeepalive(Lane lane, Duration limit) {
    pool.fitKeepalive(lane, limit);
  }

  /** Returns whether a broker has ever accepted this client's credentials. */
  boolean hasConnected() {
    return pool.hasConnected();
  }

  /**
   * Returns whether consumers treat an error as a lost connection. That includes a token or
   * certificate that has stopped working, because each attempt loads it again.
   */
  public boolean isConnectionLoss(MqException failure) {
    boolean reloaded =
        settings.credentials() instanceof Credentials.Token
            || settings.credentials() == null && settings.tls() != null;
    boolean rejected =
        failure.kind() == Kind.SECURITY || failure.code() == Code.UNAUTHENTICATED && reloaded;
    return failure.kind() == Kind.CONNECTION || rejected && hasConnected();
  }

  /** Returns whether consumers retry after an error without reporting it to the application. */
  public boolean shouldRetry(MqException failure) {
    return failure.retriable() || isConnectionLoss(failure);
  }

  /** Logs a read's storage error, about once a minute at most. It may need an operator. */
  public void warnOfStorageError(Partition partition, MqException failure) {
    if (failure.code() == Code.STORAGE_ERROR && quietUntil.passed()) {
      quietUntil = Deadline.after(Duration.ofMinutes(1));
      LOG.log(Level.WARNING, "{1}; retrying the read from {0}", partition, failure.getMessage());
    }
  }

  /** A connection to any broker. */
  public CompletableFuture<Connection> any() {
    return pool.any();
  }

  /** Asks any broker. */
  public <T> CompletableFuture<T> callAny(Call<T> call) {
    return any().thenCompose(connection -> connection.call(call));
  }

  /** Starts an admin request that any broker can serve. */
  public AnyBroker anyBroker(Deadline deadline) {
    return new AnyBroker(pool, metadata, deadline);
  }

  /** Asks one broker. */
  public <T> CompletableFuture<T> callNode(long node, Lane lane, Call<T> call) {
    return node(node, lane).thenCompose(connection -> connection.call(call));
  }

  /** Asks a partition's leader. */
  public <T> CompletableFuture<T> callLeader(Partition partition, Lane lane, Call<T> call) {
    return leader(partition, lane).thenCompose(route -> route.connection.call(call));
  }

  /** Connects to a partition's leader. */
  public CompletableFuture<Route> leader(Partition partition, Lane lane) {
    int number = partition.number();
    return metadata
        .topic(partition.topic())
        .thenCompose(
            topic ->
                number < topic.size() ? completedFuture(topic) : metadata.refresh(topic.name()))
        .thenCompose(
            topic -> {
              if (number < 0 || number >= topic.size()) {
                throw topic.lacks(number);
              }
              return connect(topic, partition, lane);
            });
  }

  /** Connects to the cached leader, or to its successor if that becomes known first. */
  private CompletableFuture<Route> connect(Topic topic, Partition partition, Lane lane) {
    Topic.Leader leader = topic.leaders().get(partition.number());
    CompletableFuture<Route> route =
        node(leader.node(), lane).thenApply(connection -> new Route(topic.id(), connection));
    if (route.isDone()) {
      return route;
    }
    CompletableFuture<Void> dialedOrMoved = route.handle((connected, error) -> null);
    metadata.completeOnMove(partition, leader, dialedOrMoved);
    return dialedOrMoved.thenCompose(done -> route.isDone() ? route : leader(partition, lane));
  }

  /** Returns whether a partition's leader is connected. If not, reconnects in the background. */
  public boolean probeLeader(Partition partition, Lane lane) {
    Topic topic = metadata.known(partition.topic());
    if (topic == null || partition.number() >= topic.size()) {
      return true; // the request will look up the topic
    }
    long node = topic.leaders().get(partition.number()).node();
    if (pool.open().stream().anyMatch(each -> each.hello().nodeId() == node)) {
      return true;
    }
    metadata.refresh(partition.topic());
    node(node, lane);
    return false;
  }

  private CompletableFuture<Connection> node(long node, Lane lane) {
    return node != 0
        ? pool.to(node, lane)
        : failedFuture(new MqException(Code.NOT_LEADER, "the partition currently has no leader"));
  }

  /** The partition whose leader coordinates the group, as far as that is known. */
  public Partition coordinator(String group) {
    Topic topic = metadata.known(GROUPS_TOPIC);
    return new Partition(
        GROUPS_TOPIC,
        topic == null ? 0 : Partitioner.MURMUR2.partition(group.getBytes(UTF_8), topic.size()));
  }

  /** Asks a group's coordinator; any broker as long as there has never been a group. */
  public <T> CompletableFuture<T> callCoordinator(String group, Call<T> call) {
    if (call.command() == Command.JOIN_GROUP && declarations.pendingGroups().contains(group)) {
      return failedFuture(Declarations.notCreated("queue group", group));
    }
    return metadata
        .topic(GROUPS_TOPIC)
        .thenCompose(topic -> leader(coordinator(group), Lane.GROUP))
        .thenApply(Route::connection)
        .exceptionallyCompose(
            error -> Loop.unwrap(error).code() == Code.UNKNOWN_TOPIC ? any() : failedFuture(error))
        .thenCompose(connection -> connection.call(call));
  }

  /** Finds the offset of a position. */
  public CompletableFuture<Long> offset(Partition partition, Position position) {
    if (position instanceof Position.Offset given) {
      return completedFuture(given.offset());
    }
    if (position instanceof Position.Time at) {
      // The end first: a record that arrives between the two questions must not be skipped.
      return offset(partition, OffsetKind.LATEST, 0)
          .thenCompose(
              end ->
                  offset(partition, OffsetKind.TIMESTAMP, at.time().toEpochMilli())
                      .thenApply(found -> found < 0 ? end : found));
    }
    return offset(
        partition, position == Position.EARLIEST ? OffsetKind.EARLIEST : OffsetKind.LATEST, 0);
  }

  private CompletableFuture<Long> offset(Partition partition, int kind, long millis) {
    return leader(partition, Lane.PRODUCE)
        .thenCompose(
            route -> {
              var item =
                  new ListOffsetsItem(route.topicId, partition.number(), NO_EPOCH, kind, millis);
              var request = new ListOffsetsRequest(List.of(item));
              return route.connection.call(
                  new Call<>(Command.LIST_OFFSETS, request::write, ListOffsetsResponse::read));
            })
        .thenApply(
            answer -> {
              Require.success(answer.items().get(0).error());
              return answer.items().get(0).offset();
            });
  }

  /** Repeats a request to a partition's leader while it fails in a way that may pass. */
  public <T> T retry(
      Partition partition, Deadline deadline, Supplier<CompletableFuture<T>> attempt) {
    return retry(() -> partition, deadline, attempt);
  }

  /** The same for a request to a group's coordinator. */
  public <T> T retryCoordinator(String group, Deadline deadline, Call<T> call) {
    return retry(() -> coordinator(group), deadline, () -> callCoordinator(group, call));
  }

  /** Retries a request whose partition can change between attempts. */
  public <T> T retry(
      Supplier<Partition> partition, Deadline deadline, Supplier<CompletableFuture<T>> attempt) {
    Backoff backoff = Backoff.retry();
    T result = retry(deadline, attempt, e -> metadata.recover(partition.get(), e, backoff));
    backoff.reset();
    return result;
  }

  /** Retries a request, and waits for {@code pause} after each failure. */
  public static <T> T retry(
      Deadline deadline,
      Supplier<CompletableFuture<T>> attempt,
      Function<MqException, CompletableFuture<Void>> pause) {
    MqException last = null;
    do {
      try {
        return deadline.await(attempt.get());
      } catch (MqException e) {
        if (!e.retriable()) {
          throw e;
        }
        if (e.kind() != Kind.TIMEOUT) {
          last = e;
          deadline.sleep(pause.apply(e));
        }
      }
    } while (!deadline.passed());
    throw new MqException(Kind.TIMEOUT, "the request timed out", last);
  }

  /** Throws if the client is closed. */
  public void checkOpen() {
    if (closed) {
      throw closedError();
    }
  }

  /** Notes a consumer, and how the client closes it. */
  public void register(Object child, Consumer<Deadline> close) {
    children.put(child, close);
    if (closed) {
      children.remove(child);
      throw closedError();
    }
  }

  /** Notes a producer that has messages to send, and how the client closes it. */
  public void registerProducer(Object producer, Consumer<Deadline> close) {
    producers.put(producer, close);
    if (producersClosed) {
      producers.remove(producer);
      throw closedError();
    }
  }

  /** Forgets a producer or consumer. */
  public void unregister(Object child) {
    children.remove(child);
    producers.remove(child);
  }

  /** Closes the consumers first, because their rebalance listeners may still send messages. */
  public void close(Deadline deadline) {
    closed = true;
    // A consumer that is stuck must leave the producers time to flush.
    Deadline half = Deadline.after(deadline.remaining().dividedBy(2));
    try {
      CompletableFuture<Void> consumers = closeAll(children.values(), deadline);
      consumers
          .handle((done, failure) -> true)
          .completeOnTimeout(false, half.timeoutMillis(), TimeUnit.MILLISECONDS)
          .join();
      producersClosed = true;
      CompletableFuture.allOf(consumers, closeAll(producers.values(), deadline)).join();
    } finally {
      pool.close();
    }
    sendFailures.reportAtClose();
  }

  private static CompletableFuture<Void> closeAll(
      Collection<Consumer<Deadline>> closers, Deadline deadline) {
    Executor thread = task -> Loop.threads("close").newThread(task).start();
    return CompletableFuture.allOf(
        closers.stream()
            .map(close -> CompletableFuture.runAsync(() -> close.accept(deadline), thread))
            .toArray(CompletableFuture<?>[]::new));
  }

  static MqException closedError() {
    return new MqException(Kind.CLOSED, "the client is closed");
  }
}

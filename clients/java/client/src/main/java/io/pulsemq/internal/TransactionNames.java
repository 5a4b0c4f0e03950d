package io.pulsemq.internal;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.CompletableFuture.failedFuture;

import io.pulsemq.MqException;
import io.pulsemq.OutcomeUnknownException;
import io.pulsemq.Partition;
import io.pulsemq.producer.Partitioner;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.EndTransactionRequest;
import io.pulsemq.protocol.EndTransactionResponse;
import io.pulsemq.protocol.InitTransactionRequest;
import io.pulsemq.protocol.InitTransactionResponse;
import io.pulsemq.protocol.TransactionRef;
import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.EnumSet;
import java.util.Iterator;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/** A client's pool of transactional IDs. */
public final class TransactionNames {
  /** These codes mean that the broker has ended the transaction on its own. */
  public static final Set<Code> RETIRED =
      EnumSet.of(
          Code.INVALID_PRODUCER_EPOCH,
          Code.OUT_OF_ORDER_SEQUENCE,
          Code.UNKNOWN_TRANSACTION,
          Code.TRANSACTION_ABORTED);

  private static final Logger LOG = ClientLogger.of(TransactionNames.class);
  private static final String TOPIC = "__pulsemq.transactions";
  private static final int NAMES_MAX = 256;
  private static final Duration IDLE_MAX = Duration.ofMinutes(10);
  private static final Duration ABORT_TIMEOUT = Duration.ofSeconds(2);

  /** No transaction has run yet, or the broker is too old to accept the topic's name. */
  private static final Set<Code> NO_TOPIC =
      EnumSet.of(Code.UNKNOWN_TOPIC, Code.NOT_ALLOWED, Code.INVALID_NAME);

  private final Cluster cluster;

  /** The most recently used name comes first. */
  private final Deque<Name> idle = new ArrayDeque<>();

  private int inUse;

  TransactionNames(Cluster cluster) {
    this.cluster = cluster;
  }

  /** Returns a name, which the caller must commit or drop. It waits while too many are in use. */
  public Name take(Duration timeout) {
    synchronized (this) {
      Deadline.never().await(this, () -> inUse < NAMES_MAX);
      inUse++;
      for (Iterator<Name> names = idle.iterator(); names.hasNext(); ) {
        Name name = names.next();
        if (name.timeout.equals(timeout)) {
          names.remove();
          if (name.connection.isOpen() && !name.idleUntil.passed()) {
            return name;
          }
        }
      }
    }
    try {
      var name = new Name(timeout);
      name.initialize();
      return name;
    } catch (RuntimeException | Error e) {
      release(null);
      throw e;
    }
  }

  private synchronized void release(@Nullable Name reusable) {
    if (reusable != null) {
      reusable.idleUntil = Deadline.after(IDLE_MAX);
      idle.addFirst(reusable);
      if (idle.size() > NAMES_MAX) {
        idle.removeLast();
      }
    }
    inUse--;
    notifyAll();
  }

  /** A transactional ID. It runs one transaction at a time. */
  public final class Name {
    private final Duration timeout;
    private String text = "";
    private long producerId;
    private int producerEpoch;
    private Deadline idleUntil = Deadline.never();

    /** The name becomes invalid when this connection closes. */
    private @Nullable Connection connection;

    /** How many attempts to end the current transaction may have reached a broker. */
    private int sent;

    private Name(Duration timeout) {
      this.timeout = timeout;
    }

    /** Returns the reference that the current transaction's writes carry. */
    public TransactionRef ref() {
      return new TransactionRef(text, producerId, producerEpoch);
    }

    private void initialize() {
      Deadline deadline = Deadline.after(cluster.settings().requestTimeout());
      InitTransactionResponse answer =
          cluster.retry(this::coordinator, deadline, () -> requestProducerId(deadline));
      producerId = answer.producerId();
      producerEpoch = answer.producerEpoch();
    }

    private CompletableFuture<InitTransactionResponse> requestProducerId(Deadline deadline) {
      // Each attempt needs a new name, because a lost connection invalidates the previous one.
      text = UUID.randomUUID().toString().replace("-", "");
      connection = deadline.await(connect());
      var request = new InitTransactionRequest(text, timeout.toMillis());
      return connection.call(
          new Call<>(Command.INIT_TRANSACTION, request::write, InitTransactionResponse::read));
    }

    /**
     * Commits the transaction, retrying until the outcome is known, and returns the name to the
     * pool. If this throws, the caller must drop the name.
     */
    public void commit() {
      EndTransactionResponse answer;
      try {
        answer = end(true, Deadline.never());
      } catch (MqException e) {
        boolean aborted =
            sent == 0
                || e.code() == Code.TRANSACTION_ABORTED
                || sent == 1 && e.code() == Code.UNKNOWN_TRANSACTION;
        throw aborted ? e : new OutcomeUnknownException(e);
      }
      producerId = answer.producerId();
      producerEpoch = answer.producerEpoch();
      release(this);
    }

    /** Gives up the name permanently. An abort is attempted even if the thread is interrupted. */
    public void drop(boolean abort) {
      boolean interrupted = Thread.interrupted();
      try {
        if (abort) {
          end(false, Deadline.after(ABORT_TIMEOUT));
        }
      } catch (MqException e) {
        // A transaction cannot commit unless its client asks, so the outcome is the same.
        LOG.log(Level.DEBUG, "{0}; the broker will abort the transaction", e.getMessage());
      } finally {
        release(null);
        if (interrupted) {
          Thread.currentThread().interrupt();
        }
      }
    }

    private EndTransactionResponse end(boolean commit, Deadline deadline) {
      var request = new EndTransactionRequest(ref(), commit);
      var call = new Call<>(Command.END_TRANSACTION, request::write, EndTransactionResponse::read);
      sent = 0;
      return cluster.retry(
          this::coordinator,
          deadline,
          () -> {
            Connection current = deadline.await(connect());
            // A retry keeps the first connection, so that the pool drops the name if it has closed.
            if (sent++ == 0) {
              connection = current;
            }
            return current.call(call);
          });
    }

    private Partition coordinator() {
      Topic topic = cluster.metadata().known(TOPIC);
      return new Partition(
          TOPIC,
          topic == null ? 0 : Partitioner.MURMUR2.partition(text.getBytes(UTF_8), topic.size()));
    }

    private CompletableFuture<Connection> connect() {
      return cluster
          .metadata()
          .topic(TOPIC)
          .thenCompose(topic -> cluster.leader(coordinator(), Lane.PRODUCE))
          .thenApply(Cluster.Route::connection)
          .exceptionallyCompose(
              error ->
                  NO_TOPIC.contains(Loop.unwrap(error).code())
                      ? cluster.any()
                      : failedFuture(error));
    }
  }
}

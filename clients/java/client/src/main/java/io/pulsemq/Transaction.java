package io.pulsemq;

import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.consumer.GroupConsumer;
import io.pulsemq.consumer.TransactionOffsets;
import io.pulsemq.internal.ClientLogger;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.TransactionNames;
import io.pulsemq.internal.TransactionWrite;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.producer.TransactionBatches;
import io.pulsemq.protocol.TransactionRef;
import io.pulsemq.queue.QueueMessage;
import io.pulsemq.queue.TransactionJobs;
import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import org.jspecify.annotations.Nullable;

/**
 * Collects the messages and acknowledgments of one transaction. It is thread-safe, and valid only
 * until the function passed to {@link MqClient#transact(Body)} returns.
 *
 * <p>If a method throws, the transaction aborts even if the function catches the exception.
 */
public class Transaction {
  private static final Logger LOG = ClientLogger.of(Transaction.class);

  private final Cluster cluster;
  private final Duration timeout;
  private final TransactionBatches batches;
  private final TransactionJobs jobs;
  private final TransactionOffsets offsets;

  /** Null until the first write. */
  private TransactionNames.@Nullable Name name;

  private @Nullable RuntimeException firstFailure;
  private boolean flushed;
  private volatile State state = State.OPEN;

  /** Whether a transaction has ended, and how. */
  public enum State {
    /** Its function is running, or it is being committed. */
    OPEN,
    /** All of it has taken effect. */
    COMMITTED,
    /** None of it has taken effect. */
    ABORTED,
    /** It may or may not have committed. */
    UNKNOWN
  }

  /**
   * The function that a transaction runs.
   *
   * @param <E> the checked exception that it throws, if any
   */
  @FunctionalInterface
  public interface Body<E extends Exception> {
    /** Sends and acknowledges messages. Returning commits the transaction; throwing aborts it. */
    void run(Transaction tx) throws E;
  }

  /** A zero timeout selects the broker's default. */
  Transaction(Cluster cluster, Duration timeout) {
    this.cluster = cluster;
    this.timeout = timeout;
    batches = new TransactionBatches(cluster);
    jobs = new TransactionJobs(cluster);
    offsets = new TransactionOffsets(cluster);
  }

  /**
   * Adds a message to the transaction. It is partitioned as by the default producer. It cannot have
   * a delay, and it can have an ID only if the topic's {@code dedup.window.ms} is 0.
   *
   * <p>Messages are buffered until the function returns. If a batch fills up (256 KiB), this method
   * writes the buffered messages and waits for the broker. From then on, consumers of those
   * partitions wait for the transaction to end.
   */
  public void send(ProducerRecord record) {
    perform(() -> add(record));
  }

  /**
   * Adds an object to the transaction, using the client's serializer. Strings, byte arrays and byte
   * buffers are not serialized. With Spring Boot, the converter bean gets objects and strings.
   */
  public void send(String topic, @Nullable Object payload) {
    var payloads = cluster.settings().payloads();
    perform(() -> add(ProducerRecord.of(topic, payloads.encodeWithConverter(payload))));
  }

  /**
   * Acknowledges a job if the transaction commits. Call this before anything that can fail.
   *
   * <p>A nack, reject, release or snooze of the job takes effect, and aborts the transaction.
   *
   * <p>Other aborts leave it unsettled. The worker's {@code handle} and iterator then nack it,
   * unless you settle it yourself or pass it to another transaction.
   */
  public void ack(QueueMessage job) {
    perform(() -> jobs.add(job));
  }

  /**
   * Acks a message and commits its offset if the transaction commits. Call this for each message,
   * before anything that can fail. The transaction aborts with the cause {@code UNFINISHED} if an
   * earlier message of the partition is not acked. It may span several polls.
   *
   * <p>Process each partition in order, with one transaction at a time. After an abort, the next
   * poll redelivers all unfinished messages, so discard those that you still have. Before that poll
   * you can retry the message, or skip it with {@link GroupConsumer#markProcessed}.
   *
   * @param consumer the consumer that returned the message
   */
  public void ack(GroupConsumer consumer, ConsumerRecord record) {
    perform(() -> offsets.add(consumer, record));
  }

  /**
   * Returns the transaction's state. Unlike the other methods, this one can be called after the
   * function has returned, for example by a framework that needs the outcome.
   */
  public State state() {
    return state;
  }

  /** Runs the step even after a failure, because acks tell an abort which messages to redeliver. */
  private synchronized void perform(Runnable step) {
    if (state != State.OPEN) {
      // A background task may swallow the exception.
      LOG.log(Level.WARNING, "a send or ack is not part of its transaction, which has ended");
      throw new IllegalStateException("the transaction has ended: use it only inside its function");
    }
    if (firstFailure == null) {
      firstFailure = jobs.declined();
    }
    try {
      step.run();
    } catch (RuntimeException e) {
      if (firstFailure == null) {
        firstFailure = e;
      }
    }
    if (firstFailure != null) {
      throw firstFailure;
    }
  }

  private void add(ProducerRecord record) {
    if (firstFailure == null) {
      batches.add(record, this::flush);
    }
  }

  private void flush() {
    flushed = true;
    TransactionWrite.sendAll(cluster, batches.writes(ref()));
  }

  private TransactionRef ref() {
    if (name == null) {
      name = cluster.transactionNames().take(timeout);
    }
    return name.ref();
  }

  <E extends Exception> void run(Body<E> body) throws E {
    try {
      body.run(this);
    } catch (Throwable thrown) {
      synchronized (this) {
        end(thrown, false);
        if (thrown == firstFailure) {
          throw new TransactionAbortedException(thrown);
        }
      }
      throw thrown;
    }
    finish();
  }

  private synchronized void finish() {
    try {
      if (firstFailure != null) {
        throw firstFailure;
      }
      offsets.beginCommit();
      jobs.beginCommit();
      commit();
    } catch (OutcomeUnknownException e) {
      end(e, true);
      throw e;
    } catch (RuntimeException e) {
      var aborted = new TransactionAbortedException(e);
      end(aborted, false);
      throw aborted;
    } catch (Error e) {
      end(e, true);
      throw e;
    }
    end(null, false);
  }

  private void commit() {
    if (name == null && batches.isEmpty() && jobs.isEmpty() && offsets.isEmpty()) {
      return;
    }
    try {
      writeAndCommit();
    } catch (MqException e) {
      // If all messages are still in memory, write them again under a new name. That does not work
      // with jobs, because the abort has ended their leases.
      if (!TransactionNames.RETIRED.contains(e.code()) || flushed || !jobs.isEmpty()) {
        throw e;
      }
      dropName(true);
      writeAndCommit();
    }
  }

  private void writeAndCommit() {
    TransactionRef ref = ref();
    List<TransactionWrite> writes = new ArrayList<>(jobs.writes(ref));
    writes.addAll(offsets.writes(ref));
    writes.addAll(batches.writes(ref));
    TransactionWrite.sendAll(cluster, writes);
    name.commit();
    name = null;
  }

  private void dropName(boolean abort) {
    if (name != null) {
      name.drop(abort);
      name = null;
    }
  }

  /** Reports the outcome to the consumers and interceptors. The failure is null after a commit. */
  private void end(@Nullable Throwable failure, boolean unknown) {
    state = failure == null ? State.COMMITTED : unknown ? State.UNKNOWN : State.ABORTED;
    dropName(!unknown);
    jobs.ended(failure);
    offsets.ended(failure == null, unknown);
    batches.report(failure);
  }
}

package io.pulsemq.spring.listener;

import io.micrometer.observation.Observation;
import io.pulsemq.Transaction;
import io.pulsemq.queue.QueueMessage;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicBoolean;
import org.jspecify.annotations.Nullable;

/** A delivery as its container sees it. The first outcome counts. */
abstract class OpenDelivery implements Delivery {
  /** The observation of the last listener call. Its failure is handled in the same trace. */
  volatile Observation observation = Observation.NOOP;

  private final AtomicBoolean decided = new AtomicBoolean();

  /** Whether the outcome is an ack outside a transaction. */
  private volatile boolean acked;

  /** The last transaction that acknowledged the message. It is replaced only if it aborted. */
  private volatile @Nullable Transaction transaction;

  /** The call that processes the message on another thread. Only the polling thread uses it. */
  @Nullable AsyncCall asyncCall;

  /** Returns the jobs of a queue's deliveries. The list is empty for a consumer group. */
  static List<QueueMessage> jobs(List<? extends Delivery> deliveries) {
    List<QueueMessage> jobs = new ArrayList<>();
    for (Delivery delivery : deliveries) {
      QueueMessage job = delivery instanceof OpenDelivery open ? open.job() : null;
      if (job != null) {
        jobs.add(job);
      }
    }
    return jobs;
  }

  /** Returns the job, or null in a consumer group. */
  @Nullable QueueMessage job() {
    return null;
  }

  /** Whether it has no outcome yet, and is still this container's to process. */
  boolean isOpen() {
    return !decided.get() && !is(Transaction.State.COMMITTED) && !is(Transaction.State.UNKNOWN);
  }

  /** True for the one caller that may give it an outcome. */
  final boolean claim() {
    return isOpen() && decided.compareAndSet(false, true);
  }

  /** Acknowledges the message if it has no outcome yet. */
  final synchronized void acknowledgeIfOpen() {
    if (claim()) {
      acked = true;
      acknowledge();
    }
  }

  final boolean isAcknowledged() {
    return acked || is(Transaction.State.COMMITTED);
  }

  /** Returns whether the message was nacked, rejected, snoozed or released. */
  final boolean hasOtherOutcome() {
    return decided.get() && !acked;
  }

  /** Returns whether a transaction has acknowledged the message and is now in this state. */
  final boolean is(Transaction.State state) {
    Transaction tx = transaction;
    return tx != null && tx.state() == state;
  }

  final void setTransaction(Transaction tx) {
    if (transaction == null || is(Transaction.State.ABORTED)) {
      transaction = tx;
    }
  }

  abstract void acknowledge();

  abstract void acknowledgeIn(Transaction tx);

  /** Redelivers the message after an unknown outcome, unless its transaction did commit. */
  abstract void redeliverUnlessCommitted();

  /** Waits until the broker has the acknowledgement. */
  abstract void sync();

  abstract void retry(Duration delay, String reason);

  /** Rejects the message, or retries it and returns false if rejecting would lose it. */
  abstract boolean reject(String reason);

  /** Works like {@link #reject}. Without a dead-letter topic, only {@code maySkip} gives up. */
  abstract boolean rejectUndecodable(String reason, boolean maySkip);

  /** Snoozes the job if it has no outcome yet. */
  void snooze(Duration delay) {
    throw new IllegalStateException("only a queue listener can snooze: call nack instead");
  }

  /** Gives it back untouched. */
  abstract void release();
}

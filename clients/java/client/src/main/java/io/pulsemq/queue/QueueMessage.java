package io.pulsemq.queue;

import io.pulsemq.MqException;
import io.pulsemq.admin.Admin;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.internal.ClientLogger;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.Require;
import io.pulsemq.protocol.LeasedRange;
import io.pulsemq.protocol.Settlement;
import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * A job leased to this worker. The client extends the lease until you call {@code ack}, {@code
 * nack}, {@code reject}, {@code snooze} or {@code release}. Only the first of these calls counts.
 * Later calls return the same future. After a handler's success has acked the job, any other
 * outcome fails with {@code LEASE_LOST}.
 *
 * <p>The future completes when the outcome is on the broker's disk. It fails with {@code
 * LEASE_LOST} if the job has gone to another worker. If that error is a {@link
 * MaybeSettledException}, the outcome may have been stored instead. A worker's callbacks run in
 * order on one thread. One that blocks delays later callbacks, but not acks, lease extensions or
 * {@code join}.
 */
public class QueueMessage {
  private static final Logger LOG = ClientLogger.of(QueueConsumer.class);
  private static final Duration DELAY_MAX = Duration.ofDays(7);

  final Settler settler;
  final Inbox inbox;
  final long arrivedAt = System.nanoTime();
  private final ConsumerRecord record;
  private final LeasedRange range;

  // Whether the job was passed to a handler. An iterator never learns that its loop has thrown.
  volatile boolean inHandler;

  // Whether an iterator has returned the job. Its ack is then deferrable.
  volatile boolean inLoop;

  // A call and the handle timeout each set their field and then read the other, so one sees both.
  volatile @Nullable JobCall call;
  volatile boolean timedOut;

  // Guarded by the inbox's monitor.
  Duration lease;
  Deadline renewAt;
  Deadline interruptAt;
  Deadline handleBy = Deadline.never();
  @Nullable Thread holder;
  @Nullable CompletableFuture<Void> outcome;

  /** Whether the job's handler has returned, and its sends have not ended. */
  boolean awaitsSends;

  boolean ackedByHandler;
  boolean lossLogged;

  /** The open transaction that acknowledges the job. */
  @Nullable TransactionJobs transaction;

  /** Whether the broker holds the job for that transaction, so the lease needs no renewal. */
  boolean held;

  /** Whether the worker's loop moved on while the transaction was open. */
  boolean passed;

  /** Why the job's last transaction did not commit. This turns the automatic ack into a nack. */
  @Nullable String abortReason;

  QueueMessage(
      Inbox inbox, Settler settler, ConsumerRecord record, LeasedRange range, Duration lease) {
    this.inbox = inbox;
    this.settler = settler;
    this.record = record;
    this.range = range;
    startLease(lease);
  }

  /** Returns the underlying message, with its offset, key, value and headers. */
  public ConsumerRecord record() {
    return record;
  }

  /** Returns the value decoded as UTF-8, or null if there is no value. */
  public @Nullable String text() {
    return record.text();
  }

  /**
   * Reads the value as the given type, using the client's serializer.
   *
   * @throws io.pulsemq.serialization.DeserializationException if the value is null or does not
   *     match the type
   */
  public <T> T value(Class<T> type) {
    return settler.context.cluster().settings().payloads().decode(record, type);
  }

  /** Returns the attempt number, starting at 1. The broker keeps the count. */
  public int attempt() {
    return (int) range.attempt();
  }

  /** Returns whether the job fails permanently if this attempt fails. */
  public boolean isLastAttempt() {
    return range.last();
  }

  /** Acknowledges the job as done, without waiting. A failure is logged, and fails the future. */
  public CompletableFuture<Void> ack() {
    return inbox.settle(this, Settlement.ACK, Duration.ZERO, "", inLoop);
  }

  /** Retries the job after the queue's backoff, or dead-letters it if no attempts are left. */
  public CompletableFuture<Void> nack() {
    return nack(Duration.ZERO);
  }

  /**
   * Retries the job after a delay of up to 7 days, or dead-letters it if no attempts are left. A
   * zero delay selects the queue's backoff.
   */
  public CompletableFuture<Void> nack(Duration delay) {
    return nack(delay, "");
  }

  /**
   * Works like {@link #nack(Duration)}, and gives a reason to record if the job is dead-lettered.
   */
  public CompletableFuture<Void> nack(Duration delay, String reason) {
    return inbox.settle(
        this, Settlement.NACK, Require.within("delay", delay, Duration.ZERO, DELAY_MAX), reason);
  }

  /** Dead-letters the job immediately, even if it has attempts left. */
  public CompletableFuture<Void> reject(String reason) {
    return inbox.settle(this, Settlement.REJECT, Duration.ZERO, reason);
  }

  /** Returns the job to the queue immediately, without counting this attempt. */
  public CompletableFuture<Void> release() {
    return inbox.settle(this, Settlement.RELEASE, Duration.ZERO, "");
  }

  /** Returns the job to the queue after a delay of up to 7 days, without counting this attempt. */
  public CompletableFuture<Void> snooze(Duration delay) {
    Require.within("delay", delay, Duration.ofNanos(1), DELAY_MAX);
    return inbox.settle(this, Settlement.RELEASE, delay.plusNanos(999_999), "");
  }

  /**
   * Snoozes the job for a minute and returns true, unless its group is known to have a dead-letter
   * topic. Call this before giving up on a job that cannot be deserialized, so that it is not
   * skipped. This method blocks while it asks the broker.
   */
  public boolean snoozeUnlessDeadLettered() {
    Cluster cluster = settler.context.cluster();
    String reason = "its group has no dead.letter.topic";
    try {
      if (!deadLetterTopic(new Admin(cluster, cluster.settings().requestTimeout())).isEmpty()) {
        return false;
      }
    } catch (MqException e) {
      reason = e.getMessage();
    }
    LOG.log(Level.ERROR, record + " cannot be read and will be retried in a minute: " + reason);
    snooze(Duration.ofMinutes(1));
    return true;
  }

  /** Returns the group's own dead-letter topic, or else the topic's. It is empty for none. */
  private String deadLetterTopic(Admin admin) {
    String key = "dead.letter.topic";
    String own = admin.queueConfig(settler.context.group()).getOrDefault(key, "@topic");
    if (!own.equals("@topic") && !own.equals(record.topic())) {
      return own;
    }
    return admin.describeTopic(record.topic()).settings().getOrDefault(key, "");
  }

  /** Returns whether the job was already acked, nacked, rejected, snoozed or released. */
  public boolean isSettled() {
    return inbox.isSettled(this);
  }

  /** Restarts the lease with a new duration between 100 ms and 24 hours. */
  public CompletableFuture<Void> extend(Duration length) {
    return inbox.extend(this, checkLease("length", length));
  }

  final void startLease(Duration length) {
    lease = length;
    renewAt = Deadline.after(length.dividedBy(2));
    interruptAt = Deadline.after(length);
  }

  static Duration checkLease(String name, Duration length) {
    return Require.within(name, length, Duration.ofMillis(100), Duration.ofHours(24));
  }

  @Override
  public String toString() {
    return record + ", attempt " + attempt();
  }
}

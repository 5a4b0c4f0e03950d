package io.pulsemq.queue;

import static java.util.concurrent.CompletableFuture.completedFuture;
import static java.util.concurrent.CompletableFuture.failedFuture;

import io.pulsemq.MqException;
import io.pulsemq.internal.ClientLogger;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.Loop;
import io.pulsemq.internal.Membership;
import io.pulsemq.internal.PollErrors;
import io.pulsemq.internal.Unfinished;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Settlement;
import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.HashSet;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Predicate;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/** The messages that are leased and not settled, and how many more are wanted. */
final class Inbox {
  private static final Logger LOG = ClientLogger.of(QueueConsumer.class);
  private static final int POLLED_MAX = 4096;

  /** How many jobs can wait for their handlers' sends without using up the automatic prefetch. */
  private static final int SENDING_MAX = 1024;

  final Pace pace;
  private final QueueConsumer.Settings settings;
  private final Runnable demandChanged;
  private final Deque<QueueMessage> waiting = new ArrayDeque<>();
  private final Set<QueueMessage> working = new HashSet<>();
  private final PollErrors errors = new PollErrors();
  private Deadline sessionEnd = Deadline.never();

  /** The threads that wait in a poll. They are parked, because the monitor is notified often. */
  private final Deque<Thread> pollers = new ArrayDeque<>();

  /** The jobs that have outlasted the handle timeout, until their last lease runs out. */
  private final Set<QueueMessage> expiring = new HashSet<>();

  /** The calls that the handle timeout has interrupted. Each keeps its slot until it ends. */
  private final Set<JobCall> overdue = new HashSet<>();

  /** What the polls that wait would take. */
  private long polled;

  /** The number of unsettled jobs that wait for their handlers' sends. */
  private int sending;

  Inbox(QueueConsumer.Settings settings, Runnable demandChanged) {
    this.settings = settings;
    pace = new Pace(settings.concurrency());
    this.demandChanged = demandChanged;
  }

  /** How many more messages may be leased. */
  long demand() {
    if (overdue.size() >= settings.concurrency() && polled == 0) {
      return 0;
    }
    int held = waiting.size() + working.size() + expiring.size();
    if (settings.prefetch() > 0) {
      return settings.prefetch() - held;
    }
    held -= Math.min(sending, SENDING_MAX);
    return Math.max(
        settings.concurrency() + pace.prefetch() - held - overdue.size(),
        Math.min(POLLED_MAX, polled) - waiting.size());
  }

  /** Like {@link #demand}, but 0 while it is another broker's turn. */
  long demandFrom(long node) {
    long demand = demand();
    return demand > 0 && pace.mayGrant(node, System.nanoTime()) ? demand : 0;
  }

  void add(QueueMessage message) {
    waiting.add(message);
    if (waiting.size() == 1) {
      wakePoller();
    }
  }

  synchronized void renewSession(Deadline end) {
    sessionEnd = end;
    wakePoller();
  }

  synchronized void tell(MqException notice) {
    errors.add(notice);
    wakePoller();
  }

  List<QueueMessage> poll(int max, Deadline deadline) {
    Thread thread = Thread.currentThread();
    synchronized (this) {
      if (isReady()) {
        return take(max);
      }
      polled += max;
      pollers.add(thread);
      demandChanged.run();
    }
    while (true) {
      LockSupport.parkNanos(this, deadline.remaining().toNanos());
      synchronized (this) {
        boolean ready = isReady();
        if (ready || deadline.passed() || thread.isInterrupted()) {
          polled -= max;
          pollers.remove(thread);
          try {
            if (ready) {
              return take(max);
            }
            deadline.sleep(); // This doesn't wait, but reports an interrupt.
            return new ArrayList<>();
          } finally {
            wakePoller();
          }
        }
      }
    }
  }

  private boolean isReady() {
    return !errors.isEmpty() || !waiting.isEmpty() && !sessionEnd.passed();
  }

  /** Wakes one poll if it can return. That poll then wakes the next one. */
  private void wakePoller() {
    if (isReady()) {
      LockSupport.unpark(pollers.peek());
    }
  }

  private List<QueueMessage> take(int max) {
    throwFailure();
    Deadline.throwIfInterrupted();
    List<QueueMessage> messages = new ArrayList<>();
    while (messages.size() < max && !waiting.isEmpty()) {
      QueueMessage message = waiting.remove();
      message.holder = Thread.currentThread();
      message.handleBy = Deadline.after(settings.handleTimeout());
      working.add(message);
      messages.add(message);
    }
    pace.started(System.nanoTime());
    return messages;
  }

  /** Throws the error that the next poll would throw, if any. */
  synchronized void throwFailure() {
    errors.throwNext();
  }

  synchronized boolean isSettled(QueueMessage message) {
    return message.outcome != null;
  }

  CompletableFuture<Void> settle(QueueMessage message, int outcome, Duration delay, String reason) {
    return settle(message, outcome, delay, reason, false);
  }

  synchronized CompletableFuture<Void> settle(
      QueueMessage message, int outcome, Duration delay, String reason, boolean deferrable) {
    if (message.transaction != null) {
      if (outcome == Settlement.ACK || !message.transaction.decline(message)) {
        return failedFuture(inTransaction(message));
      }
      message.transaction = null;
    }
    if (message.outcome == null) {
      long offset = message.record().offset();
      int attempt = message.attempt();
      settled(message, message.settler.add(offset, attempt, outcome, delay, reason, deferrable));
    }
    // Applications settle in a finally block, in case they have not chosen an outcome.
    return message.ackedByHandler && outcome != Settlement.ACK
        ? failedFuture(new MqException(Code.LEASE_LOST, message + " was acked by its handler"))
        : message.outcome;
  }

  private void settled(QueueMessage message, CompletableFuture<Void> outcome) {
    message.outcome = outcome;
    expiring.remove(message);
    boolean wasWorking = working.remove(message);
    if (message.awaitsSends) {
      sending--;
    } else if (wasWorking) {
      measure(message);
    }
    demandChanged.run();
  }

  private void measure(QueueMessage message) {
    byte[] value = message.record().value();
    pace.finished(value == null ? 0 : value.length, message.arrivedAt, System.nanoTime());
  }

  /** Frees the slot of a job whose handler has returned. Its lease is still renewed. */
  synchronized void awaitSends(QueueMessage message) {
    if (message.outcome == null && !message.awaitsSends) {
      message.awaitsSends = true;
      sending++;
      measure(message);
      demandChanged.run();
    }
  }

  /**
   * Settles a job that the worker's loop is done with. It is nacked if there is a failure or its
   * transaction did not commit. If its transaction is still open, the outcome decides.
   */
  synchronized void finish(QueueMessage message, @Nullable String failure) {
    String reason = failure != null ? failure : message.abortReason;
    if (message.transaction != null) {
      message.passed = true;
    } else if (message.outcome == null) {
      message.ackedByHandler = reason == null;
      int outcome = reason == null ? Settlement.ACK : Settlement.NACK;
      String text = Objects.requireNonNullElse(reason, "");
      settle(message, outcome, Duration.ZERO, text, message.ackedByHandler);
    }
  }

  /** Nacks a job that a loop moves past without an outcome, and throws if that is a mistake. */
  synchronized void requireSettled(QueueMessage message) {
    if (message.outcome != null || message.transaction != null || message.abortReason != null) {
      finish(message, null);
      return;
    }
    MqException error =
        Unfinished.of(
            message.record().partition(),
            message.record().offset(),
            "before the next read",
            "Add job.ack() after your work, or use worker.handle()");
    finish(message, error.getMessage());
    if (!message.lossLogged && !errors.hasEnded()) {
      throw error;
    }
  }

  /** Releases a job, unless the application or a transaction has decided its outcome. */
  synchronized void releaseUnfinished(QueueMessage message) {
    if (message.transaction == null && message.outcome == null && message.abortReason == null) {
      message.release();
    }
  }

  /** Reserves a job for a transaction. Returns false if that transaction already has it. */
  synchronized boolean reserve(QueueMessage message, TransactionJobs transaction) {
    if (message.transaction == transaction) {
      return false;
    }
    if (message.transaction != null) {
      throw inTransaction(message);
    }
    if (message.outcome != null) {
      throw alreadySettled(message);
    }
    message.transaction = transaction;
    return true;
  }

  synchronized void stopRenewing(QueueMessage message) {
    message.held = true;
  }

  /** The failure is null if the transaction committed. */
  synchronized void transactionEnded(
      QueueMessage message, TransactionJobs transaction, @Nullable Throwable failure) {
    if (message.transaction != transaction) {
      return; // The application has given the job another outcome.
    }
    message.transaction = null;
    message.held = false;
    if (failure == null) {
      settled(message, completedFuture(null));
      return;
    }
    message.abortReason = failure.toString();
    if (message.passed) {
      finish(message, null);
    }
  }

  private static MqException inTransaction(QueueMessage message) {
    return new MqException(
        Code.INVALID_TRANSACTION_STATE, message + " was acknowledged in an open transaction");
  }

  private static MqException alreadySettled(QueueMessage message) {
    return new MqException(
        Code.LEASE_LOST, message + " was already acked, nacked, rejected or released");
  }

  synchronized CompletableFuture<Void> extend(QueueMessage message, Duration length) {
    if (message.outcome != null) {
      return failedFuture(alreadySettled(message));
    }
    message.startLease(length);
    CompletableFuture<Void> result =
        message.settler.add(
            message.record().offset(), message.attempt(), Settlement.EXTEND, length, "");
    result.exceptionally(
        error -> {
          extensionFailed(message, Loop.unwrap(error));
          return null;
        });
    return result;
  }

  private synchronized void extensionFailed(QueueMessage message, MqException failure) {
    if (failure.code() == Code.LEASE_LOST && working.contains(message)) {
      warnOfLoss(message, failure.getMessage());
    }
  }

  private void warnOfLoss(QueueMessage message, String cause) {
    if (!message.lossLogged) {
      message.lossLogged = true;
      LOG.log(
          Level.WARNING,
          "a running job has lost its lease, and may run again: {0} ({1}, group {2})",
          cause,
          message,
          settings.membership().group());
    }
  }

  /** Reports the jobs that other threads still have after a close, and interrupts handlers. */
  void interruptLateJobs() {
    for (QueueMessage message : running().toList()) {
      if (isElsewhere(message)) {
        warnOfLoss(message, "the worker's close timed out");
        if (message.inHandler && !message.awaitsSends) {
          message.holder.interrupt();
        }
      }
    }
  }

  /** After a new connection: asks for the leases that ended with the old one. */
  void reclaim(Settler settler) {
    reclaimLastLeases(settler);
    var renewable = Stream.concat(working.stream(), waiting.stream());
    for (QueueMessage message : renewable.filter(each -> each.settler == settler).toList()) {
      extend(message, message.lease)
          .exceptionally(
              lost -> {
                synchronized (this) {
                  waiting.remove(message);
                }
                return null;
              });
    }
  }

  /** An overdue job gets only the rest of its last lease, or reconnects would keep it forever. */
  private void reclaimLastLeases(Settler settler) {
    for (QueueMessage message : expiring) {
      if (message.settler == settler && !message.held) {
        extendPastInterrupt(message);
      }
    }
  }

  /** Returns the newest jobs if the worker has become slow, because others may be idle. */
  void releaseSurplus(boolean severalBrokers) {
    QueueMessage oldest = waiting.peek();
    if (oldest == null || settings.prefetch() > settings.concurrency() || polled > 0) {
      return;
    }
    long now = System.nanoTime();
    pace.waiting(oldest.arrivedAt, now);
    boolean fixed = settings.prefetch() > 0;
    if (severalBrokers && (fixed || pace.prefetch() == 0)) {
      if (pace.shouldDecline(oldest.arrivedAt, now)) {
        declineSurplus(now);
      }
    } else if (!fixed && pace.isWarm() && pace.isHoarding(-demand(), oldest.arrivedAt, now)) {
      long keep = Math.max(0, waiting.size() + demand());
      release(Set.copyOf(waiting.stream().skip(keep).toList())::contains);
    }
  }

  private void declineSurplus(long now) {
    int kept = settings.concurrency() + sending;
    while (!waiting.isEmpty() && waiting.size() + working.size() > kept) {
      QueueMessage message = waiting.removeLast();
      long node = message.settler.node;
      pace.declined(node, now);
      settle(message, Settlement.DECLINE, Duration.ZERO, "")
          .thenRun(() -> declineConfirmed(node, now));
    }
  }

  private synchronized void declineConfirmed(long node, long declinedAt) {
    pace.confirmed(node, System.nanoTime() - declinedAt);
  }

  /**
   * At half of a lease: extends it for a message that is worked on, and gives back one that waits.
   */
  void renew() {
    release(message -> message.renewAt.passed());
    overdue.removeIf(JobCall::hasEnded);
    for (var each = working.iterator(); each.hasNext(); ) {
      QueueMessage message = each.next();
      if (message.handleBy.passed()) {
        each.remove();
        message.timedOut = true;
        expiring.add(message);
      } else if (message.renewAt.passed() && !message.held && !message.settler.disconnected) {
        extend(message, message.lease);
      }
    }
    for (var each = expiring.iterator(); each.hasNext(); ) {
      QueueMessage message = each.next();
      if (message.interruptAt.passed()) {
        each.remove();
        warnOfLoss(message, "it outlasted the handleTimeout of " + settings.handleTimeout());
        interrupt(message);
      } else if (message.call != null
          && message.renewAt.passed()
          && !message.held
          && !message.settler.disconnected) {
        extendPastInterrupt(message);
      }
    }
  }

  /** Keeps a job just past its interrupt, so that its nack counts and its batch can continue. */
  private static void extendPastInterrupt(QueueMessage message) {
    Duration length = message.interruptAt.remaining().plus(Membership.GRACE);
    message.renewAt = message.interruptAt;
    message.settler.add(
        message.record().offset(), message.attempt(), Settlement.EXTEND, length, "");
  }

  private void interrupt(QueueMessage message) {
    JobCall call = message.call;
    if (call != null && call.interrupt()) {
      overdue.add(call);
      LOG.log(
          Level.WARNING,
          "interrupting a handler that outlasted the handleTimeout ({0}, group {1})",
          message,
          settings.membership().group());
    }
  }

  synchronized void restartHandleTimeout(QueueMessage message) {
    if (message.outcome == null) {
      message.timedOut = false;
      expiring.remove(message);
      message.handleBy = Deadline.after(settings.handleTimeout());
      working.add(message);
    }
  }

  void extendRunning(Settler settler) {
    reclaimLastLeases(settler);
    for (QueueMessage message : working) {
      if (message.settler == settler && !message.held) {
        extend(message, message.lease);
      }
    }
  }

  void release(Predicate<QueueMessage> which) {
    waiting.stream().filter(which).forEach(QueueMessage::release);
    waiting.removeIf(message -> message.outcome != null);
  }

  Stream<QueueMessage> held() {
    return Stream.concat(running(), waiting.stream());
  }

  /**
   * Returns whether a job is unsettled and not known to be running. That job may have thrown the
   * exception that is closing the worker, so its attempt must count.
   */
  boolean hasAbandonedJobs() {
    return !settings.releaseOnClose() && !working.stream().allMatch(job -> job.inHandler);
  }

  boolean isWithAnotherThread() {
    return running().anyMatch(Inbox::isElsewhere);
  }

  private static boolean isElsewhere(QueueMessage message) {
    return message.awaitsSends || message.holder != Thread.currentThread();
  }

  private Stream<QueueMessage> running() {
    return Stream.concat(working.stream(), expiring.stream());
  }

  /** Every poll throws this from now on. */
  void end(MqException reason) {
    errors.end(reason);
    wakePoller();
    notifyAll();
  }
}

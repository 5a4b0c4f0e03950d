package io.pulsemq.queue;

import static java.util.concurrent.CompletableFuture.failedFuture;

import io.pulsemq.MqException;
import io.pulsemq.Partition;
import io.pulsemq.internal.Backoff;
import io.pulsemq.internal.Call;
import io.pulsemq.internal.ClientLogger;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.Failures;
import io.pulsemq.internal.Lane;
import io.pulsemq.internal.Membership.Ownership;
import io.pulsemq.internal.OrderedFuture;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.Failure;
import io.pulsemq.protocol.SettleRequest;
import io.pulsemq.protocol.SettleResponse;
import io.pulsemq.protocol.SettledRange;
import io.pulsemq.protocol.SettledResult;
import io.pulsemq.protocol.Settlement;
import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Collection;
import java.util.Deque;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Stream;

/**
 * Sends the outcomes of one partition and member id: one SETTLE at a time, with all that gathered.
 *
 * <p>A request with only acks that nobody waits for is deferrable. The broker may hold it, so any
 * other outcome is sent in a second request instead of waiting for it.
 */
final class Settler {
  private static final Logger LOG = ClientLogger.of(Settler.class);
  static final int RANGES_MAX = 1024;

  final String memberId;
  final Ownership ownership;
  final QueueContext context;
  private final Runnable onIdle;
  private final Deque<Outcome> gathered = new ArrayDeque<>();
  private final Slot ordinary = new Slot();
  private final Slot deferred = new Slot();

  /** How many outcomes at the head of the queue are sent alone, because one is invalid. */
  private int suspects;

  /** Whether the gathered outcomes must not be deferred. */
  private boolean urgent;

  private CompletableFuture<Void> idle = CompletableFuture.completedFuture(null);
  private boolean scheduled;
  private boolean closed;

  /** Whether the worker has stopped leasing from the partition. Its acks are then not deferred. */
  private boolean stopped;

  /** Whether the worker is closing. Its outcomes are then retried until the close's deadline. */
  boolean closing;

  /** Whether new credit waits for the outcomes. They are then not deferrable. */
  boolean resuming;

  /** While the partition has no subscription, the broker would refuse to extend a lost lease. */
  boolean disconnected;

  /** The broker that last delivered jobs of the partition. */
  long node;

  /** If {@code maybeStored} is set, an earlier request failed but may have taken effect. */
  private record Outcome(
      SettledRange range, Deadline deadline, OrderedFuture<Void> result, boolean maybeStored) {
    Outcome asMaybeStored() {
      return new Outcome(range, deadline, result, true);
    }

    /** The broker also returns LEASE_LOST for an outcome that it has already stored. */
    MqException errorOf(Failure failure) {
      boolean lost = failure.code() == Code.LEASE_LOST.number;
      return maybeStored && lost && range.outcome() != Settlement.EXTEND
          ? new MaybeSettledException(range.baseOffset())
          : new MqException(failure);
    }

    /** Returns whether a job's lease had ended before the application finished the job. */
    boolean cameTooLate(Failure failure) {
      boolean finished =
          range.outcome() != Settlement.EXTEND
              && range.outcome() != Settlement.RELEASE
              && range.outcome() != Settlement.DECLINE;
      return failure.code() == Code.LEASE_LOST.number && finished && !maybeStored;
    }
  }

  /** Holds one request. It is busy while that is in flight, and during a backoff. */
  private static final class Slot {
    final Backoff backoff = Backoff.retry();
    List<Outcome> sent = List.of();
    boolean busy;
  }

  Settler(QueueContext context, String memberId, Ownership ownership, Runnable onIdle) {
    this.context = context;
    this.memberId = memberId;
    this.ownership = ownership;
    this.onIdle = onIdle;
  }

  boolean isIdle() {
    return closed || gathered.isEmpty() && !ordinary.busy && !deferred.busy;
  }

  /** Completes when no outcome is left to send or confirm. */
  CompletableFuture<Void> whenIdle() {
    if (idle.isDone() && !isIdle()) {
      idle = new CompletableFuture<>();
    }
    return idle;
  }

  boolean isAwaited() {
    return !idle.isDone();
  }

  boolean hasUnsentExtension() {
    return gathered.stream().anyMatch(each -> each.range.outcome() == Settlement.EXTEND);
  }

  CompletableFuture<Void> add(
      long offset, long attempt, int outcome, Duration delay, String reason) {
    return add(offset, attempt, outcome, delay, reason, false);
  }

  CompletableFuture<Void> add(
      long offset, long attempt, int outcome, Duration delay, String reason, boolean deferrable) {
    if (closed) {
      return failedFuture(QueueConsumer.closedError());
    }
    String text = Failures.cut(reason, Failures.REASON_BYTES_MAX);
    var range = new SettledRange(offset, offset + 1, attempt, outcome, delay.toMillis(), text);
    var result =
        deferrable ? context.results().newDeferredAck(this) : context.results().newFuture();
    var deadline = Deadline.after(context.cluster().settings().requestTimeout());
    gathered.add(new Outcome(range, deadline, result, false));
    urgent |= !deferrable || stopped;
    scheduleIfDue();
    return result;
  }

  /** The queued acks of a stopped partition don't wait for a deferrable request either. */
  void setStopped(boolean stopped) {
    this.stopped = stopped;
    urgent |= stopped && !gathered.isEmpty();
    scheduleIfDue();
  }

  /** Sends the queued acks without deferring them, because the application waits for one. */
  void hurry() {
    urgent |= !gathered.isEmpty();
    scheduleIfDue();
  }

  private void scheduleIfDue() {
    if (!scheduled && isDue()) {
      scheduled = true;
      context.loop().execute(this::sendGathered);
    }
  }

  private boolean isDue() {
    return !gathered.isEmpty() && !ordinary.busy && (urgent || !deferred.busy);
  }

  private void sendGathered() {
    scheduled = false;
    if (isDue()) {
      Slot slot = urgent || stopped ? ordinary : deferred;
      slot.sent = take();
      urgent &= !gathered.isEmpty();
      send(slot);
    } else if (isIdle()) {
      idle.complete(null);
      onIdle.run();
    }
  }

  private List<Outcome> take() {
    // Ranges may not overlap: an outcome behind an extension of its record waits a turn.
    Map<Long, Outcome> byOffset = new TreeMap<>();
    int countMax = suspects > 0 ? 1 : RANGES_MAX;
    suspects = Math.max(0, suspects - 1);
    while (!gathered.isEmpty()
        && byOffset.size() < countMax
        && byOffset.putIfAbsent(gathered.peek().range.baseOffset(), gathered.peek()) == null) {
      gathered.remove();
    }
    return List.copyOf(byOffset.values());
  }

  /** Sends the slot's outcomes. If it has none left, the gathered outcomes are next. */
  private void send(Slot slot) {
    slot.busy = !slot.sent.isEmpty();
    if (slot.busy) {
      Partition partition = ownership.partition();
      var request =
          new SettleRequest(
                  context.group(),
                  memberId,
                  ownership.topicId(),
                  partition.number(),
                  slot.sent.stream().map(Outcome::range).toList())
              .withDeferrable(slot == deferred && !resuming && !slot.sent.get(0).maybeStored);
      var call = new Call<>(Command.SETTLE, request::write, SettleResponse::read);
      var leader = context.cluster().leader(partition, Lane.CONSUME);
      context
          .loop()
          .when(
              leader.thenCompose(route -> route.connection().call(call)),
              answer -> answered(slot, answer),
              failure -> failed(slot, failure, !leader.isCompletedExceptionally()));
    } else {
      sendGathered();
    }
  }

  private void answered(Slot slot, SettleResponse answer) {
    List<Outcome> outcomes = slot.sent;
    slot.sent = List.of();
    slot.backoff.reset();
    int lost = 0;
    for (int i = 0; i < outcomes.size(); i++) {
      SettledResult result = answer.ranges().get(i);
      resolve(outcomes.get(i), result);
      lost += outcomes.get(i).cameTooLate(result.error()) ? 1 : 0;
    }
    if (lost > 0) {
      LOG.log(
          Level.WARNING,
          "LEASE_LOST: jobs from {1} finished too late, and may run again (count: {0}, group {2})",
          lost,
          ownership.partition(),
          context.group());
    }
    complete(outcomes);
    send(slot);
  }

  private void resolve(Outcome outcome, SettledResult result) {
    if (result.dead() > 0) {
      LOG.log(
          Level.WARNING,
          ownership.partition()
              + "@"
              + outcome.range.baseOffset()
              + " failed permanently and was not dead-lettered: its topic has no"
              + " dead.letter.topic");
    }
    boolean accepted = result.error().code() == Code.NONE.number;
    outcome.result.resolve(null, accepted ? null : outcome.errorOf(result.error()));
  }

  private void complete(List<Outcome> outcomes) {
    context.results().complete(outcomes.stream().map(Outcome::result).toList());
  }

  private void failed(Slot slot, MqException failure, boolean connected) {
    List<Outcome> sent = slot.sent;
    boolean invalid =
        failure.code() == Code.INVALID_REQUEST || failure.code() == Code.INVALID_TIMEOUT;
    if (invalid && sent.size() > 1) {
      suspects += sent.size();
      urgent = true;
      for (int i = sent.size() - 1; i >= 0; i--) {
        gathered.addFirst(sent.get(i));
      }
      slot.sent = List.of();
      send(slot);
      return;
    }
    boolean again =
        context.cluster().isConnectionLoss(failure)
            || failure.code() == Code.OVERLOADED
            || failure.code() == Code.SHUTTING_DOWN
            || failure.code() == Code.NOT_LEADER;
    if (!again || !closing && sent.stream().allMatch(outcome -> outcome.deadline.passed())) {
      fail(sent, failure);
      slot.sent = List.of();
    } else if (connected && failure.code() != Code.OVERLOADED) {
      slot.sent = sent.stream().map(Outcome::asMaybeStored).toList();
    }
    if (invalid) {
      send(slot);
      return;
    }
    context
        .loop()
        .after(
            context.cluster().metadata().recover(ownership.partition(), failure, slot.backoff),
            () -> send(slot));
  }

  private void fail(List<Outcome> outcomes, MqException failure) {
    if (!outcomes.isEmpty()) {
      LOG.log(
          Level.WARNING,
          "{2}; jobs from {1} may be redelivered (count: {0})",
          outcomes.size(),
          ownership.partition(),
          failure.getMessage());
      outcomes.forEach(outcome -> outcome.result.resolve(null, failure));
      complete(outcomes);
    }
  }

  void close() {
    closed = true;
    fail(
        Stream.of(deferred.sent, ordinary.sent, gathered).flatMap(Collection::stream).toList(),
        QueueConsumer.closedError());
    deferred.sent = List.of();
    ordinary.sent = List.of();
    gathered.clear();
  }
}

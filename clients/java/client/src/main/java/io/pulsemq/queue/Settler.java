package io.pulsemq.queue;

import static java.util.concurrent.CompletableFuture.failedFuture;

import io.pulsemq.MqException;
import io.pulsemq.Partition;
import io.pulsemq.internal.Backoff;
import io.pulsemq.internal.Call;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.Failures;
import io.pulsemq.internal.Lane;
import io.pulsemq.internal.Membership.Ownership;
import io.pulsemq.internal.OrderedFuture;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.SettleRequest;
import io.pulsemq.protocol.SettleResponse;
import io.pulsemq.protocol.SettledRange;
import io.pulsemq.protocol.SettledResult;
import io.pulsemq.protocol.Settlement;
import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Stream;

/**
 * Sends the outcomes of one partition and member id: one SETTLE at a time, with all that gathered.
 */
final class Settler {
  private static final Logger LOG = System.getLogger(Settler.class.getName());
  static final int RANGES_MAX = 1024;

  final String memberId;
  final Ownership ownership;
  final QueueContext context;
  private final Runnable onIdle;
  private final Backoff backoff = Backoff.retry();
  private final Deque<Outcome> gathered = new ArrayDeque<>();
  private List<Outcome> sent = List.of();

  /** How many outcomes at the head of the queue are sent alone, because one is invalid. */
  private int suspects;

  private boolean busy;
  private boolean closed;

  /** While the partition has no subscription, the broker would refuse to extend a lost lease. */
  boolean disconnected;

  private record Outcome(SettledRange range, Deadline deadline, OrderedFuture<Void> result) {
    boolean isSnooze() {
      return range.outcome() == Settlement.RELEASE && range.delayMs() > 0;
    }
  }

  Settler(QueueContext context, String memberId, Ownership ownership, Runnable onIdle) {
    this.context = context;
    this.memberId = memberId;
    this.ownership = ownership;
    this.onIdle = onIdle;
  }

  boolean isIdle() {
    return !busy;
  }

  boolean hasUnsentExtension() {
    return gathered.stream().anyMatch(each -> each.range.outcome() == Settlement.EXTEND);
  }

  CompletableFuture<Void> add(
      long offset, long attempt, int outcome, Duration delay, String reason) {
    if (closed) {
      return failedFuture(QueueConsumer.closedError());
    }
    String text = Failures.cut(reason, Failures.REASON_BYTES_MAX);
    var range = new SettledRange(offset, offset + 1, attempt, outcome, delay.toMillis(), text);
    var result = context.results().newFuture();
    gathered.add(
        new Outcome(range, Deadline.after(context.cluster().settings().requestTimeout()), result));
    if (!busy) {
      busy = true;
      context.loop().execute(this::send);
    }
    return result;
  }

  private void send() {
    if (sent.isEmpty()) {
      // Ranges may not overlap: an outcome behind an extension of its record waits a turn.
      Map<Long, Outcome> byOffset = new TreeMap<>();
      // A 0.2 broker rejects a whole request that has a snooze, so snoozes are sent separately.
      boolean snoozes = !gathered.isEmpty() && gathered.peek().isSnooze();
      int countMax = suspects > 0 ? 1 : RANGES_MAX;
      suspects = Math.max(0, suspects - 1);
      while (!gathered.isEmpty()
          && gathered.peek().isSnooze() == snoozes
          && byOffset.size() < countMax
          && byOffset.putIfAbsent(gathered.peek().range.baseOffset(), gathered.peek()) == null) {
        gathered.remove();
      }
      sent = List.copyOf(byOffset.values());
    }
    busy = !sent.isEmpty();
    if (busy) {
      Partition partition = ownership.partition();
      var request =
          new SettleRequest(
              context.group(),
              memberId,
              ownership.topicId(),
              partition.number(),
              sent.stream().map(Outcome::range).toList());
      context
          .loop()
          .when(
              context
                  .cluster()
                  .callLeader(
                      partition,
                      Lane.CONSUME,
                      new Call<>(Command.SETTLE, request::write, SettleResponse::read)),
              this::answered,
              this::failed);
    } else {
      onIdle.run();
    }
  }

  private void answered(SettleResponse answer) {
    List<Outcome> outcomes = sent;
    sent = List.of();
    backoff.reset();
    for (int i = 0; i < outcomes.size(); i++) {
      resolve(outcomes.get(i), answer.ranges().get(i));
    }
    complete(outcomes);
    send();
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
    outcome.result.resolve(null, accepted ? null : new MqException(result.error()));
  }

  private void complete(List<Outcome> outcomes) {
    context.results().complete(outcomes.stream().map(Outcome::result).toList());
  }

  private void failed(MqException failure) {
    boolean invalid =
        failure.code() == Code.INVALID_REQUEST || failure.code() == Code.INVALID_TIMEOUT;
    if (invalid && sent.size() > 1) {
      suspects = sent.size();
      for (int i = sent.size() - 1; i >= 0; i--) {
        gathered.addFirst(sent.get(i));
      }
      sent = List.of();
      send();
      return;
    }
    boolean again =
        context.cluster().isConnectionLoss(failure)
            || failure.code() == Code.OVERLOADED
            || failure.code() == Code.SHUTTING_DOWN
            || failure.code() == Code.NOT_LEADER;
    if (!again || sent.stream().allMatch(outcome -> outcome.deadline.passed())) {
      fail(sent, failure);
      sent = List.of();
    }
    if (invalid) {
      send();
      return;
    }
    context
        .loop()
        .after(
            context.cluster().metadata().recover(ownership.partition(), failure, backoff),
            this::send);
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
    busy = false;
    fail(Stream.concat(sent.stream(), gathered.stream()).toList(), QueueConsumer.closedError());
    sent = List.of();
    gathered.clear();
  }
}

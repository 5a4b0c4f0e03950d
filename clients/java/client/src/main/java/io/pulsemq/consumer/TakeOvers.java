package io.pulsemq.consumer;

import static java.util.concurrent.CompletableFuture.completedFuture;

import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.Partition;
import io.pulsemq.Position;
import io.pulsemq.internal.Backoff;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.GroupStart;
import io.pulsemq.internal.Membership.Assignment;
import io.pulsemq.internal.Membership.Ownership;
import io.pulsemq.protocol.Code;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import org.jspecify.annotations.Nullable;

/** Takes over a member's new partitions, and retries each one that fails. */
final class TakeOvers {
  /** How long the member's thread waits for one leader before it looks after the rest. */
  static final Duration PATIENCE = Duration.ofSeconds(1);

  private final Cluster cluster;
  private final GroupConsumer.Settings settings;
  private final GroupOffsets offsets;
  private final Handout handout;
  private final StreamMember member;
  private final GroupStart groupStart;

  /** Only the member's thread changes this. */
  private final Map<Ownership, TakeOver> takeOvers = new ConcurrentHashMap<>();

  /** The partitions that were taken over, and the time after which there is more to do. */
  record Result(Map<Ownership, Cursor> taken, Duration pause) {}

  /** The attempts to take over one partition. */
  private static final class TakeOver {
    final Backoff backoff = Backoff.reconnect();
    final Backoff resume = Backoff.resume();
    CompletableFuture<Void> pause = completedFuture(null);
    @Nullable CompletableFuture<Cursor> attempt;
  }

  TakeOvers(GroupConsumer consumer, StreamMember member) {
    this.member = member;
    cluster = consumer.cluster;
    settings = consumer.settings;
    offsets = consumer.offsets;
    handout = consumer.handout;
    groupStart = new GroupStart(cluster.metadata(), settings.start());
  }

  void prepare() {
    groupStart.prepare();
  }

  /** Returns whether the start position depends on when it is looked up. */
  private boolean startMoves() {
    return settings.start() == Position.LATEST || settings.start() instanceof Position.Time;
  }

  void clear() {
    takeOvers.clear();
  }

  Optional<MqException> temporaryFailure() {
    return takeOvers.values().stream()
        .map(each -> each.resume.cause())
        .filter(Objects::nonNull)
        .findFirst();
  }

  /** Tries to take over the assigned partitions that the member doesn't own yet. */
  Result attempt(Assignment target, Set<Partition> owned) {
    takeOvers.keySet().retainAll(target.partitions());
    List<Ownership> missing =
        target.partitions().stream().filter(each -> !owned.contains(each.partition())).toList();
    for (Ownership each : missing) {
      TakeOver takeOver = takeOvers.computeIfAbsent(each, key -> new TakeOver());
      if (takeOver.attempt == null && takeOver.pause.isDone()) {
        takeOver.attempt = offsets.takeOver(each, groupStart.of(each), startMoves());
      }
    }
    Deadline patience = Deadline.after(PATIENCE);
    Duration pause = Deadline.FOREVER;
    Map<Ownership, Cursor> taken = new HashMap<>();
    for (Ownership each : missing) {
      TakeOver takeOver = takeOvers.get(each);
      if (takeOver.attempt == null) {
        continue;
      }
      try {
        taken.put(each, patience.await(takeOver.attempt));
        takeOver.backoff.reset();
        takeOver.resume.reset();
      } catch (MqException e) {
        if (e.kind() == Kind.TIMEOUT) {
          pause = Duration.ZERO;
        } else {
          takeOverFailed(each.partition(), takeOver, e);
        }
      }
    }
    takeOvers.keySet().removeAll(taken.keySet());
    return new Result(taken, pause);
  }

  private void takeOverFailed(Partition partition, TakeOver takeOver, MqException failure) {
    takeOver.attempt = null;
    takeOver.pause = new CompletableFuture<>();
    if (cluster.shouldRetry(failure)
        || failure.code() == Code.UNKNOWN_TOPIC
        || failure.code() == Code.INVALID_PARTITION) {
      takeOver.pause = cluster.metadata().recover(partition, failure, takeOver.backoff);
    } else if (failure.temporary() || failure.code() == Code.STALE_EPOCH) {
      // After STALE_EPOCH, the next assignment normally removes the partition before the retry.
      if (failure.temporary() && takeOver.resume.warn("the read from " + partition, failure)) {
        handout.report(new PartitionException(partition, failure, true));
      }
      long millis = takeOver.resume.next(failure).toMillis();
      takeOver.pause.completeOnTimeout(null, millis, TimeUnit.MILLISECONDS);
    } else {
      handout.report(new PartitionException(partition, failure, true));
      member.end(failure);
    }
    takeOver.pause.thenRun(member::wake);
  }
}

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
import io.pulsemq.internal.Loop;
import io.pulsemq.internal.MemberEndedException;
import io.pulsemq.internal.Membership;
import io.pulsemq.internal.Membership.Assignment;
import io.pulsemq.internal.Membership.Ownership;
import io.pulsemq.protocol.Code;
import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.function.BiConsumer;
import java.util.function.BooleanSupplier;
import java.util.function.Predicate;
import org.jspecify.annotations.Nullable;

/**
 * "The member's loop" of docs/protocol/behaviour.md. Its thread applies assignments, calls the
 * listener and commits, so that none of it depends on the application polling. The fetcher's
 * monitor guards the fields.
 */
final class StreamMember implements Membership.Listener {
  private static final Logger LOG = System.getLogger(StreamMember.class.getName());

  /** How long the thread waits for one leader before it looks after the rest. */
  private static final Duration TAKE_OVER_PATIENCE = Duration.ofSeconds(1);

  /** How often a handover that is waiting checks for a commit or an idle read. */
  private static final Duration HANDOVER_CHECK = Duration.ofMillis(50);

  private final Cluster cluster;
  private final GroupConsumer.Settings settings;
  private final GroupConsumer consumer;
  private final Fetcher fetcher;
  private final GroupOffsets offsets;
  private final Handout handout;
  private final GroupStart groupStart;
  private final Thread thread;
  private final boolean hasRevokeCallback;
  private final Semaphore wakeups = new Semaphore(0);
  private final Backoff commitWarnings = Backoff.retry();

  // Only the member's thread changes these.
  private final Map<Ownership, TakeOver> takeOvers = new ConcurrentHashMap<>();
  private CompletableFuture<Void> committing = completedFuture(null);
  private Deadline nextCommit;
  private volatile @Nullable Membership membership;

  private @Nullable Assignment assignment;
  private @Nullable Deadline closeBy;
  private @Nullable MqException closeFailure;
  private boolean ended;
  private volatile boolean hasJoined;
  private volatile boolean hasFailed;

  /** The attempts to take over one partition. */
  private static final class TakeOver {
    final Backoff backoff = Backoff.reconnect();
    final Backoff resume = Backoff.resume();
    CompletableFuture<Void> pause = completedFuture(null);
    @Nullable CompletableFuture<Cursor> attempt;
  }

  StreamMember(
      Cluster cluster,
      GroupConsumer.Settings settings,
      GroupConsumer consumer,
      Fetcher fetcher,
      GroupOffsets offsets,
      Handout handout) {
    this.cluster = cluster;
    this.settings = settings;
    this.consumer = consumer;
    this.fetcher = fetcher;
    this.offsets = offsets;
    this.handout = handout;
    groupStart = new GroupStart(cluster.metadata(), settings.start());
    thread = Loop.threads("group-" + group()).newThread(this::run);
    hasRevokeCallback = overridesOnRevoked(settings.listener());
    nextCommit = Deadline.after(settings.commitInterval());
  }

  private static boolean overridesOnRevoked(RebalanceListener listener) {
    try {
      var method = listener.getClass().getMethod("onRevoked", GroupConsumer.class, Set.class);
      return method.getDeclaringClass() != RebalanceListener.class;
    } catch (NoSuchMethodException e) {
      return true; // A native image or an obfuscator can hide the method.
    }
  }

  void start() {
    thread.start();
  }

  void wake() {
    wakeups.release();
  }

  private String group() {
    return settings.membership().group();
  }

  @Override
  public void joining() {
    groupStart.prepare();
  }

  @Override
  public void assigned(Assignment next) {
    synchronized (fetcher) {
      assignment = next;
    }
    wake();
  }

  @Override
  public void removed() {
    synchronized (fetcher) {
      assignment = null;
      offsets
          .owned()
          .forEach(
              (partition, progress) -> {
                progress.lost = true;
                fetcher.remove(partition);
              });
    }
    wake();
  }

  @Override
  public void failed(MqException failure) {
    removed();
    end(failure);
  }

  @Override
  public void renewed(Deadline sessionEnd) {
    hasJoined = true;
    handout.renewSession(sessionEnd);
  }

  @Override
  public void interrupted(MqException failure) {
    handout.report(failure);
  }

  /** Commits and leaves the group in the background, after a permanent error. */
  void end(MqException failure) {
    synchronized (fetcher) {
      if (closeBy == null) {
        var reason = new MemberEndedException(group(), failure);
        LOG.log(Level.WARNING, reason.getMessage());
        handout.end(reason);
        hasFailed = true;
        closeBy = Deadline.after(cluster.settings().connectTimeout());
      }
    }
    wake();
  }

  Optional<MqException> temporaryFailure() {
    return Optional.ofNullable(membership)
        .map(Membership::temporaryFailure)
        .or(fetcher::temporaryFailure)
        .or(
            () ->
                takeOvers.values().stream()
                    .map(each -> each.resume.cause())
                    .filter(Objects::nonNull)
                    .findFirst());
  }

  private void run() {
    try {
      while (closeBy() == null) {
        followApplication();
        dropLost();
        Duration pause = applyAssignment();
        commitIfDue();
        Deadline next = nextCommit.atMost(pause).atMost(settings.pollInterval().dividedBy(4));
        wakeups.tryAcquire(next.timeoutMillis(), TimeUnit.MILLISECONDS);
        wakeups.drainPermits();
      }
      dropLost();
      closeFailure = handOver(offsets.where(progress -> true), closeBy());
    } catch (InterruptedException | RuntimeException | Error e) {
      end(Loop.unwrap(e));
    } finally {
      release();
      if (membership != null) {
        membership.leave(!hasFailed, Objects.requireNonNullElse(closeBy(), Deadline.never()));
      }
      synchronized (fetcher) {
        ended = true;
        fetcher.close();
      }
    }
  }

  /** Keeps the partitions for a late commit, unless the listener may have discarded records. */
  private void release() {
    synchronized (fetcher) {
      offsets.released = true;
      offsets.owned().values().forEach(progress -> progress.lost |= hasRevokeCallback);
      handout.calls.cancel(partition -> true);
    }
    if (!settings.autoMark() && settings.start() == Position.LATEST) {
      Set<Partition> unstored = offsets.where(each -> each.fromStart && each.committed < 0);
      if (!unstored.isEmpty()) {
        LOG.log(
            Level.WARNING,
            "group {0} has no committed offset for {1}, so its next consumer starts at the latest"
                + " message and skips those that arrive until then",
            group(),
            unstored);
      }
    }
  }

  private @Nullable Deadline closeBy() {
    synchronized (fetcher) {
      return closeBy;
    }
  }

  /** Is in the group as long as the application polls. */
  private void followApplication() {
    boolean absent = handout.absentFor(settings.pollInterval());
    if (membership == null && !absent) {
      membership = new Membership(cluster, settings.membership(), this, hasJoined);
    } else if (membership != null && absent) {
      boolean loopEnded = handout.hasLoopEnded();
      if (loopEnded) {
        // Otherwise, each partition's error would end another call, long after the fault.
        handout.dropTemporaryErrors();
      }
      warnOfLeaving(loopEnded);
      commit(partition -> true, Deadline.after(Membership.GRACE));
      // The partitions go first, so that the application cannot commit them after the leave.
      removed();
      membership.leave(false, Deadline.never());
      membership = null;
      removed(); // The last heartbeat may have brought another assignment.
    }
  }

  private void warnOfLeaving(boolean loopEnded) {
    synchronized (fetcher) {
      if (!handout.calls.busy().isEmpty()) {
        LOG.log(
            Level.WARNING,
            "leaving the consumer group because a handler did not return in time"
                + " (group {0}, pollInterval {1})",
            group(),
            settings.pollInterval());
        return;
      }
    }
    LOG.log(
        Level.WARNING,
        "{1}; leaving group {0} until the next poll",
        group(),
        loopEnded ? "handle failed" : "no poll for " + settings.pollInterval());
  }

  private void dropLost() {
    Set<Partition> lost = offsets.where(progress -> progress.lost);
    forget(lost);
    tell(lost, settings.listener()::onLost);
  }

  /** Returns the time after which there is more to do. */
  private Duration applyAssignment() {
    Assignment target;
    synchronized (fetcher) {
      target = assignment;
    }
    if (target == null) {
      takeOvers.clear();
      return Deadline.FOREVER;
    }
    Set<Partition> leaving =
        offsets.where(
            progress -> !progress.lost && !target.partitions().contains(progress.ownership));
    handOver(
        leaving,
        Deadline.after(settings.membership().rebalanceTimeout().multipliedBy(3).dividedBy(4)));
    forget(leaving);
    target.applied().run();
    return takeOver(target);
  }

  /** Stops reading partitions, waits for the application, and commits. */
  private @Nullable MqException handOver(Set<Partition> partitions, Deadline deadline) {
    if (partitions.isEmpty()) {
      return null;
    }
    partitions.forEach(fetcher::remove);
    handout.beginHandover();
    BooleanSupplier finished =
        () ->
            !handout.isWorkingOn(partitions)
                && (hasRevokeCallback || !handout.awaitsCommit(partitions));
    while (!deadline.atMost(HANDOVER_CHECK).await(fetcher, finished) && !deadline.passed()) {
      commitIfDue();
    }
    boolean awaitedCommit;
    synchronized (fetcher) {
      awaitedCommit =
          deadline.passed() && !handout.isWorkingOn(partitions) && !finished.getAsBoolean();
      handout.calls.cancel(partitions::contains);
    }
    if (awaitedCommit) {
      LOG.log(
          Level.WARNING,
          "a rebalance of group {0} was delayed by messages that were not marked or committed;"
              + " call markProcessed or commit sooner, or override onRevoked to skip this wait",
          group());
    }
    tell(partitions, settings.listener()::onRevoked);
    return commit(
        partitions::contains,
        deadline.atMost(cluster.settings().connectTimeout()).atLeast(Membership.GRACE));
  }

  private void forget(Set<Partition> partitions) {
    if (partitions.isEmpty()) {
      return;
    }
    Set<Partition> uncommitted = new TreeSet<>();
    synchronized (fetcher) {
      handout.calls.cancel(partitions::contains);
      boolean commits = settings.autoMark() || offsets.groupCommits;
      for (Partition partition : partitions) {
        fetcher.remove(partition);
        GroupOffsets.Progress progress = offsets.owned().remove(partition);
        if (progress.callCanceled || commits && progress.uncommittedBefore(progress.given)) {
          uncommitted.add(partition);
        }
      }
    }
    if (!uncommitted.isEmpty()) {
      LOG.log(
          Level.WARNING,
          "a partition has moved before its messages were committed; its next consumer repeats"
              + " them (group {0}, {1})",
          group(),
          uncommitted);
    }
  }

  private Duration takeOver(Assignment target) {
    boolean startMoves =
        settings.start() == Position.LATEST || settings.start() instanceof Position.Time;
    takeOvers.keySet().retainAll(target.partitions());
    Set<Partition> owned = offsets.where(progress -> true);
    List<Ownership> missing =
        target.partitions().stream().filter(each -> !owned.contains(each.partition())).toList();
    for (Ownership each : missing) {
      TakeOver takeOver = takeOvers.computeIfAbsent(each, key -> new TakeOver());
      if (takeOver.attempt == null && takeOver.pause.isDone()) {
        takeOver.attempt = offsets.takeOver(each, groupStart.of(each), startMoves);
      }
    }
    Deadline patience = Deadline.after(TAKE_OVER_PATIENCE);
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
          takeOverFailed(each.partition(), takeOver, settings.membership().classify(e));
        }
      }
    }
    if (!taken.isEmpty()) {
      takeOvers.keySet().removeAll(taken.keySet());
      handout.withhold(() -> tell(begin(target, taken), settings.listener()::onAssigned));
      if (startMoves) {
        // After a crash, a group without offsets would start at a later end and skip messages.
        commit(each -> !owned.contains(each), Deadline.after(TAKE_OVER_PATIENCE));
      }
    }
    return pause;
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
      end(failure);
    }
    takeOver.pause.thenRun(this::wake);
  }

  private Set<Partition> begin(Assignment target, Map<Ownership, Cursor> taken) {
    synchronized (fetcher) {
      if (assignment != target) {
        return Set.of();
      }
      taken.forEach(
          (ownership, cursor) -> {
            var progress = new GroupOffsets.Progress(ownership);
            progress.fromStart = cursor.start != null;
            // A member stores any other start by itself, so that offset proves nothing.
            offsets.groupCommits |= !progress.fromStart && settings.start() == Position.EARLIEST;
            if (progress.fromStart) {
              // The start is committed: else the next owner would begin at a later "latest".
              progress.processed = cursor.given;
            }
            offsets.owned().put(cursor.partition, progress);
            offsets.activate(progress);
            fetcher.add(cursor);
          });
      return offsets.where(progress -> taken.containsKey(progress.ownership));
    }
  }

  private void tell(Set<Partition> partitions, BiConsumer<GroupConsumer, Set<Partition>> callback) {
    if (!partitions.isEmpty()) {
      try {
        handout.withhold(() -> callback.accept(consumer, partitions));
      } catch (Exception | Error e) {
        LOG.log(Level.ERROR, "the rebalance listener of group " + group() + " failed", e);
      }
      // An interrupt flag that the listener restored would end this thread.
      Thread.interrupted();
    }
  }

  private void commitIfDue() {
    if (!nextCommit.passed()) {
      return;
    }
    nextCommit = Deadline.after(settings.commitInterval());
    if (committing.isDone()) {
      committing =
          offsets
              .commitInBackground()
              .thenRun(commitWarnings::reset)
              .exceptionally(
                  error -> {
                    MqException failure = Loop.unwrap(error);
                    if (!failure.retriable()) {
                      commitWarnings.warn("the commits for group '" + group() + "'", failure);
                    }
                    wake();
                    return null;
                  });
    }
  }

  /** Commits a gap before it is reported, so that a program that exits on it can start again. */
  void commitSkipped(Partition partition) {
    commit(partition::equals, Deadline.after(cluster.settings().connectTimeout()));
  }

  private @Nullable MqException commit(Predicate<Partition> selected, Deadline deadline) {
    try {
      offsets.commit(selected, deadline);
      return null;
    } catch (MqException e) {
      LOG.log(
          Level.WARNING,
          "{1}; group {0} will receive some messages again",
          group(),
          e.getMessage());
      return e;
    }
  }

  /** Returns why the last commit failed, if it did. */
  @Nullable MqException close(Deadline deadline, boolean waitForApplication) {
    synchronized (fetcher) {
      handout.end(new MqException(Kind.CLOSED, "the consumer is closed"));
      handout.calls.closingFromCurrentThread();
      if (waitForApplication && Thread.currentThread() != thread) {
        deadline.awaitQuietly(fetcher, () -> !handout.isWithAnotherThread());
        if (handout.isWithAnotherThread()) {
          LOG.log(
              Level.WARNING,
              "a consumer is closing before its messages were processed; group {0} may receive"
                  + " them again",
              group());
        }
      }
      handout.calls.abandon();
      handout.abandonInlineCall();
      handout.abandon();
      if (closeBy == null) {
        closeBy = deadline;
      }
      wake();
      if (Thread.currentThread() != thread) {
        Deadline.after(deadline.remaining().plus(Membership.GRACE.multipliedBy(3)))
            .awaitUninterruptibly(fetcher, () -> ended);
      }
      return closeFailure;
    }
  }
}

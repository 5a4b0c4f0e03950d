package io.pulsemq.consumer;

import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.Partition;
import io.pulsemq.internal.ClientLogger;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.Loop;
import io.pulsemq.internal.MemberEndedException;
import io.pulsemq.internal.Membership;
import io.pulsemq.internal.Membership.Assignment;
import io.pulsemq.internal.Membership.Ownership;
import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import org.jspecify.annotations.Nullable;

/**
 * "The member's loop" of docs/protocol/behaviour.md. Its thread applies assignments, calls the
 * listener and commits, so that none of it depends on the application polling. The fetcher's
 * monitor guards the fields.
 */
final class StreamMember implements Membership.Listener {
  private static final Logger LOG = ClientLogger.of(StreamMember.class);

  private final Cluster cluster;
  private final GroupConsumer.Settings settings;
  private final Fetcher fetcher;
  private final GroupOffsets offsets;
  private final Handout handout;
  private final MemberCommits commits;
  private final Handover handover;
  private final TakeOvers takeOvers;
  private final Thread thread;
  private final Semaphore wakeups = new Semaphore(0);

  /** Only the member's thread changes this. */
  private volatile @Nullable Membership membership;

  private @Nullable Assignment assignment;
  private @Nullable Deadline closeBy;
  private @Nullable MqException closeFailure;
  private boolean ended;
  private volatile boolean hasJoined;
  private volatile boolean hasFailed;

  StreamMember(GroupConsumer consumer) {
    cluster = consumer.cluster;
    settings = consumer.settings;
    fetcher = consumer.fetcher;
    offsets = consumer.offsets;
    handout = consumer.handout;
    commits = new MemberCommits(settings, offsets, this::wake);
    handover = new Handover(consumer, commits);
    takeOvers = new TakeOvers(consumer, this);
    thread = Loop.threads("group-" + group()).newThread(this::run);
  }

  void start() {
    thread.start();
  }

  void wake() {
    wakeups.release();
  }

  boolean isCurrentThread() {
    return Thread.currentThread() == thread;
  }

  private String group() {
    return settings.membership().group();
  }

  @Override
  public void joining() {
    takeOvers.prepare();
  }

  @Override
  public void assigned(Assignment next) {
    synchronized (fetcher) {
      assignment = next;
      for (Ownership each : next.partitions()) {
        if (handout.calls.isLeftBehind(each.partition())) {
          LOG.log(
              Level.WARNING,
              "{1} is not being read until an earlier handler call returns (group {0})",
              group(),
              each.partition());
        }
      }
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

  /** Returns -1 unless the member is reading all of its assignment. */
  long lag() {
    synchronized (fetcher) {
      boolean reading =
          assignment != null
              && assignment.partitions().stream()
                  .allMatch(each -> fetcher.partitions().contains(each.partition()));
      return reading ? fetcher.lag() : -1;
    }
  }

  Optional<MqException> temporaryFailure() {
    return Optional.ofNullable(membership)
        .map(Membership::temporaryFailure)
        .or(fetcher::temporaryFailure)
        .or(takeOvers::temporaryFailure);
  }

  private void run() {
    try {
      while (closeBy() == null) {
        followApplication();
        handover.dropLost();
        handout.detachOverdueCalls();
        Duration pause = applyAssignment();
        commits.commitIfDue();
        Deadline next =
            commits.nextCommit().atMost(pause).atMost(settings.pollInterval().dividedBy(4));
        wakeups.tryAcquire(next.timeoutMillis(), TimeUnit.MILLISECONDS);
        wakeups.drainPermits();
      }
      handover.dropLost();
      closeFailure = handover.handOver(offsets.where(progress -> true), closeBy());
    } catch (InterruptedException | RuntimeException | Error e) {
      end(Loop.unwrap(e));
    } finally {
      handover.release();
      if (membership != null) {
        membership.leave(!hasFailed, Objects.requireNonNullElse(closeBy(), Deadline.never()));
      }
      synchronized (fetcher) {
        ended = true;
        fetcher.close();
      }
    }
  }

  private @Nullable Deadline closeBy() {
    synchronized (fetcher) {
      return closeBy;
    }
  }

  /** Is in the group as long as the application polls, or its handler loop has a free thread. */
  private void followApplication() {
    boolean absent = handout.activity.absentFor(settings.pollInterval());
    if (membership == null && !absent) {
      membership = new Membership(cluster, settings.membership(), this, hasJoined);
    } else if (membership != null && absent) {
      warnOfLeaving();
      handout.withhold(
          () -> {
            handover.awaitHealthyCalls(rebalanceDeadline());
            commits.commit(partition -> true, Deadline.after(Membership.GRACE));
            // The partitions go first, so that the application cannot commit them after the leave.
            removed();
          });
      membership.leave(false, Deadline.never());
      membership = null;
      removed(); // The last heartbeat may have brought another assignment.
    }
  }

  private void warnOfLeaving() {
    synchronized (fetcher) {
      if (!handout.calls.isEmpty()) {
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
        "no poll for {1}; leaving group {0} until the next poll",
        group(),
        settings.pollInterval());
  }

  private Deadline rebalanceDeadline() {
    return Deadline.after(settings.membership().rebalanceTimeout().multipliedBy(3).dividedBy(4));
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
    handover.handOver(leaving, rebalanceDeadline());
    handover.forget(leaving);
    target.applied().run();
    return takeOver(target);
  }

  private Duration takeOver(Assignment target) {
    Set<Partition> owned = offsets.where(progress -> true);
    TakeOvers.Result result = takeOvers.attempt(target, owned);
    if (!result.taken().isEmpty()) {
      handout.withhold(() -> announce(begin(target, result.taken())));
      // After a crash, a group without offsets could start at a later position and skip messages.
      commits.commit(each -> !owned.contains(each), Deadline.after(TakeOvers.PATIENCE));
    }
    return result.pause();
  }

  /** Ends the member if the listener fails, because it may not have made its seeks. */
  private void announce(Set<Partition> partitions) {
    Throwable failure = handover.tell(partitions, settings.listener()::onAssigned);
    if (failure != null) {
      end(new MqException(Kind.CALLBACK, "onAssigned failed", failure));
    }
  }

  private Set<Partition> begin(Assignment target, Map<Ownership, Cursor> taken) {
    synchronized (fetcher) {
      if (assignment != target) {
        return Set.of();
      }
      taken.forEach(
          (ownership, cursor) -> {
            var progress = new GroupOffsets.Progress(ownership);
            if (cursor.start != null) {
              // The start is committed: else the next owner would begin at a later "latest".
              progress.setProcessed(cursor.given);
            }
            offsets.owned().put(cursor.partition, progress);
            offsets.activate(progress);
            fetcher.add(cursor);
          });
      return offsets.where(progress -> taken.containsKey(progress.ownership));
    }
  }

  /** Commits a gap before it is reported, so that a program that exits on it can start again. */
  void commitSkipped(Partition partition) {
    commits.commit(partition::equals, Deadline.after(cluster.settings().connectTimeout()));
  }

  /** Returns why the last commit failed, if it did. */
  @Nullable MqException close(Deadline deadline, boolean waitForApplication) {
    synchronized (fetcher) {
      handout.end(new MqException(Kind.CLOSED, "the consumer is closed"));
      handout.calls.closingFromCurrentThread();
      if (waitForApplication && !isCurrentThread()) {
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
      handout.abandon();
      if (closeBy == null) {
        closeBy = deadline;
      }
      wake();
      if (!isCurrentThread()) {
        Deadline.after(deadline.remaining().plus(Membership.GRACE.multipliedBy(3)))
            .awaitUninterruptibly(fetcher, () -> ended);
      }
      return closeFailure;
    }
  }
}

package io.pulsemq.consumer;

import io.pulsemq.MqException;
import io.pulsemq.Partition;
import io.pulsemq.internal.ClientLogger;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.Failures;
import io.pulsemq.internal.Membership;
import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.BiConsumer;
import java.util.function.BooleanSupplier;
import org.jspecify.annotations.Nullable;

/**
 * "Handovers" of docs/protocol/behaviour.md. It gives up a member's partitions and calls the
 * rebalance listener, on the member's thread.
 */
final class Handover {
  private static final Logger LOG = ClientLogger.of(StreamMember.class);

  /** How often a handover that is waiting checks whether a commit is due. */
  private static final Duration HANDOVER_CHECK = Duration.ofMillis(50);

  private final Cluster cluster;
  private final GroupConsumer.Settings settings;
  private final GroupConsumer consumer;
  private final Fetcher fetcher;
  private final GroupOffsets offsets;
  private final Handout handout;
  private final MemberCommits commits;
  private final boolean hasRevokeCallback;

  Handover(GroupConsumer consumer, MemberCommits commits) {
    this.consumer = consumer;
    this.commits = commits;
    cluster = consumer.cluster;
    settings = consumer.settings;
    fetcher = consumer.fetcher;
    offsets = consumer.offsets;
    handout = consumer.handout;
    hasRevokeCallback = overridesOnRevoked(settings.listener());
  }

  private static boolean overridesOnRevoked(RebalanceListener listener) {
    try {
      var method = listener.getClass().getMethod("onRevoked", GroupConsumer.class, Set.class);
      return method.getDeclaringClass() != RebalanceListener.class;
    } catch (NoSuchMethodException e) {
      return true; // A native image or an obfuscator can hide the method.
    }
  }

  /** Stops reading partitions, waits for the application, and commits. */
  @Nullable MqException handOver(Set<Partition> partitions, Deadline deadline) {
    if (partitions.isEmpty()) {
      return null;
    }
    partitions.forEach(fetcher::remove);
    // In manual mode, the callback can finish the records that the application has collected.
    boolean onlyLastRead = hasRevokeCallback && !settings.autoMark();
    awaitWhileCommitting(deadline, () -> !handout.isWorkingOn(partitions, onlyLastRead));
    synchronized (fetcher) {
      handout.calls.cancel(partitions::contains);
    }
    tell(partitions, settings.listener()::onRevoked);
    return commits.commit(
        partitions::contains,
        deadline.atMost(cluster.settings().connectTimeout()).atLeast(Membership.GRACE));
  }

  /** Cancels the hung calls and waits for the others, before the member leaves its group. */
  void awaitHealthyCalls(Deadline deadline) {
    BooleanSupplier finished =
        () -> {
          handout.calls.cancelOverdue(settings.pollInterval());
          return !handout.calls.anyUnfinished();
        };
    awaitWhileCommitting(deadline, finished);
    synchronized (fetcher) {
      handout.calls.leaveBehind();
    }
  }

  private void awaitWhileCommitting(Deadline deadline, BooleanSupplier finished) {
    while (!deadline.atMost(HANDOVER_CHECK).await(fetcher, finished) && !deadline.passed()) {
      commits.commitIfDue();
    }
  }

  void dropLost() {
    Set<Partition> lost = offsets.where(progress -> progress.lost);
    forget(lost);
    tell(lost, settings.listener()::onLost);
  }

  void forget(Set<Partition> partitions) {
    if (partitions.isEmpty()) {
      return;
    }
    Set<Partition> uncommitted = new TreeSet<>();
    synchronized (fetcher) {
      handout.calls.cancel(partitions::contains);
      for (Partition partition : partitions) {
        fetcher.remove(partition);
        GroupOffsets.Progress progress = offsets.owned().remove(partition);
        if (progress.callCanceled || progress.uncommittedBefore(progress.given)) {
          uncommitted.add(partition);
        }
      }
    }
    if (!uncommitted.isEmpty()) {
      LOG.log(
          Level.WARNING,
          "a partition has moved before its messages were committed; its next consumer repeats"
              + " them (group {0}, {1})",
          consumer.group(),
          uncommitted);
    }
  }

  /** Keeps the partitions for a late commit, unless the listener may have discarded records. */
  void release() {
    synchronized (fetcher) {
      offsets.released = true;
      offsets.owned().values().forEach(progress -> progress.lost |= hasRevokeCallback);
      handout.calls.cancel(partition -> true);
    }
  }

  /** Calls the listener. Returns the exception that it threw, which has been logged, if any. */
  @Nullable Throwable tell(
      Set<Partition> partitions, BiConsumer<GroupConsumer, Set<Partition>> callback) {
    if (partitions.isEmpty()) {
      return null;
    }
    try {
      handout.withhold(() -> callback.accept(consumer, partitions));
      return null;
    } catch (Exception | Error e) {
      Throwable failure = Failures.printable(e);
      String text = "the rebalance listener of group " + consumer.group() + " failed";
      LOG.log(Level.ERROR, text, failure);
      return failure;
    } finally {
      // An interrupt flag that the listener restored would end this thread.
      Thread.interrupted();
    }
  }
}

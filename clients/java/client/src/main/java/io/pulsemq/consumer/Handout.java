package io.pulsemq.consumer;

import io.pulsemq.MqException;
import io.pulsemq.Partition;
import io.pulsemq.Position;
import io.pulsemq.consumer.HandlerCalls.Call;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.PollErrors;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.function.BooleanSupplier;
import org.jspecify.annotations.Nullable;

/** Hands a member's records to the application, and knows which ones it is working on. */
final class Handout {
  /** Completes when the application closes the consumer. */
  final CompletableFuture<Void> closed = new CompletableFuture<>();

  final HandlerCalls calls = new HandlerCalls();
  final ReadActivity activity;
  final ReadPositions positions;
  final Rewinds rewinds;
  private final Fetcher fetcher;
  private final GroupOffsets offsets;
  private final boolean autoMark;
  private final PollLimit limit;
  private final PollErrors errors = new PollErrors();

  /** The partitions of the last poll's records, until the next poll. */
  private final Set<GroupOffsets.Progress> atHand = new LinkedHashSet<>();

  /** The same partitions. They stay here after a close, because a commit still covers them. */
  private final Set<GroupOffsets.Progress> lastRead = new LinkedHashSet<>();

  private @Nullable Thread holder;
  private Deadline sessionEnd = Deadline.never();
  private int withheld;

  // How many records the last poll returned, and when.
  private int returned;
  private long returnedNanos;

  Handout(Fetcher fetcher, GroupOffsets offsets, boolean autoMark, Duration pollInterval) {
    this.fetcher = fetcher;
    this.offsets = offsets;
    this.autoMark = autoMark;
    limit = new PollLimit(pollInterval);
    activity = new ReadActivity(fetcher, calls);
    positions = new ReadPositions(fetcher, offsets);
    rewinds = new Rewinds(fetcher, offsets, positions, calls);
  }

  List<ConsumerRecord> poll(int max, Deadline deadline) {
    List<ConsumerRecord> records = new ArrayList<>();
    synchronized (fetcher) {
      beginRead();
      if (returned > 0) {
        limit.processed(returned, System.nanoTime() - returnedNanos);
        returned = 0;
      }
      int count = limit.atMost(max);
      activity.beginPoll();
      try {
        deadline.await(fetcher, () -> take(() -> fetcher.take(records, count)));
      } finally {
        activity.endPoll();
      }
      returned = records.size();
      returnedNanos = activity.activeNanos();
      holder = Thread.currentThread();
      for (ConsumerRecord record : records) {
        GroupOffsets.Progress progress = offsets.owned().get(record.partition());
        positions.give(progress, record, record);
        positions.last = record;
        if (atHand.add(progress)) {
          lastRead.add(progress);
          offsets.activate(progress);
        }
      }
    }
    return records;
  }

  private void beginRead() {
    activity.checkNoReader();
    if (autoMark) {
      atHand.forEach(this::markGiven);
    }
    abandon();
    lastRead.clear();
    activity.beginRead();
  }

  void beginLoop(int concurrency) {
    synchronized (fetcher) {
      activity.checkNoReader();
      takeBack();
      beginRead();
      returned = 0;
      activity.beginLoop(concurrency);
    }
  }

  // The loop calls the next three methods while it holds the monitor.

  boolean takeForCall(List<ConsumerRecord> records, int max) {
    return take(() -> fetcher.takeOne(records, max, calls.busy()));
  }

  Call beginCall(List<ConsumerRecord> records, PollLimit batchLimit) {
    GroupOffsets.Progress progress = offsets.owned().get(records.getFirst().partition());
    var call = new Call(progress, records, batchLimit);
    calls.add(call);
    positions.give(progress, records.getFirst(), records.getLast());
    offsets.activate(progress);
    return call;
  }

  /** Finishes a call's records, or else delivers those again that no transaction acknowledged. */
  void endCall(Call call, boolean succeeded) {
    calls.remove(call);
    GroupOffsets.Progress progress = call.progress;
    if (succeeded && call.state == HandlerCalls.State.RUNNING) {
      if (autoMark) {
        markGiven(progress);
      }
    } else if (offsets.isOwned(progress)
        && !(succeeded && call.state == HandlerCalls.State.CLOSING)) {
      long from = Math.max(call.firstOffset, progress.acks.coveredEnd());
      if (from < progress.given.offset()) {
        positions.move(progress, Position.offset(from));
      }
    }
    activity.beginRead();
    fetcher.notifyAll();
  }

  void detachOverdueCalls(Duration pollInterval) {
    synchronized (fetcher) {
      if (calls.detachOverdue(pollInterval)) {
        fetcher.notifyAll();
      }
    }
  }

  /** Throws the next error, or else takes records from the fetcher if the member may have any. */
  private boolean take(BooleanSupplier fromFetcher) {
    errors.throwNext();
    Deadline.throwIfInterrupted();
    if (!rewinds.rewindAll() || withheld > 0 || sessionEnd.passed()) {
      return false;
    }
    try {
      return fromFetcher.getAsBoolean();
    } catch (PartitionException e) {
      if (!e.stopped()) {
        Place next = fetcher.cursor(e.partition()).given;
        positions.markSkipped(offsets.owned().get(e.partition()), next);
      }
      throw e;
    }
  }

  private void markGiven(GroupOffsets.Progress progress) {
    Place end = calls.committable(progress);
    if (end.offset() >= 0) {
      progress.processed = end;
    }
  }

  /** Marks the records that a commit covers, and returns where they end in each partition. */
  Map<GroupOffsets.Progress, Place> markAll() {
    synchronized (fetcher) {
      Set<GroupOffsets.Progress> covered = new LinkedHashSet<>(lastRead);
      if (offsets.released) {
        covered.addAll(offsets.owned().values());
      } else {
        offsets.active().stream().filter(offsets::isOwned).forEach(covered::add);
      }
      Map<GroupOffsets.Progress, Place> ends = new HashMap<>();
      for (GroupOffsets.Progress progress : covered) {
        markGiven(progress);
        ends.put(progress, progress.processed);
      }
      return ends;
    }
  }

  /** Returns whether a partition has moved before the records up to its end were committed. */
  boolean lostUncommitted(Map<GroupOffsets.Progress, Place> ends) {
    synchronized (fetcher) {
      return ends.keySet().stream()
          .anyMatch(each -> !offsets.isOwned(each) && each.uncommittedBefore(ends.get(each)));
    }
  }

  /** Notes that the application marks or commits. That also restarts the poll interval. */
  void noteCommit() {
    synchronized (fetcher) {
      offsets.groupCommits = true;
      activity.touch();
    }
  }

  void mark(ConsumerRecord record) {
    synchronized (fetcher) {
      noteCommit();
      if (calls.isDetachedHere(record.partition())) {
        return;
      }
      GroupOffsets.Progress progress = positions.mark(record);
      if (progress != null) {
        rewinds.skip(progress, record);
      }
    }
  }

  /** The last record comes again, if it is at hand and not marked. */
  void takeBack() {
    synchronized (fetcher) {
      ConsumerRecord last = positions.last;
      GroupOffsets.Progress progress = last == null ? null : offsets.owned().get(last.partition());
      if (atHand.contains(progress) && progress.processed.offset() <= last.offset()) {
        positions.redeliver(last);
      }
    }
  }

  /** Nobody waits for the records at hand any more, and no later poll marks them. */
  void abandon() {
    synchronized (fetcher) {
      atHand.clear();
      fetcher.notifyAll();
    }
  }

  void renewSession(Deadline end) {
    synchronized (fetcher) {
      sessionEnd = end;
      fetcher.notifyAll();
    }
  }

  /** An open transaction counts as work, except when the consumer is closing. */
  boolean isWorkingOn(Set<Partition> partitions) {
    return atHand.stream().anyMatch(each -> partitions.contains(each.ownership.partition()))
        || calls.anyRunning(partitions::contains)
        || !errors.hasEnded()
            && offsets.where(each -> each.acks.open != null).stream()
                .anyMatch(partitions::contains);
  }

  /** Returns whether the application may be about to commit records of these partitions. */
  boolean awaitsCommit(Set<Partition> partitions) {
    boolean idle = activity.wasIdleDuringHandover();
    if (autoMark || !offsets.groupCommits || idle || errors.hasEnded()) {
      return false;
    }
    // The handover itself commits the records that are marked.
    return offsets
        .activeWhere(
            each ->
                !each.lost
                    && each.given.offset() > each.processed.offset()
                    && each.uncommittedBefore(each.given))
        .stream()
        .anyMatch(partitions::contains);
  }

  /** Returns whether a partition of the last poll's records is no longer being read. */
  boolean holdsRevoked() {
    synchronized (fetcher) {
      return !atHand.isEmpty() && sessionEnd.passed()
          || calls.anyRunning(partition -> !fetcher.partitions().contains(partition))
          || atHand.stream()
              .anyMatch(each -> !fetcher.partitions().contains(each.ownership.partition()));
    }
  }

  boolean isWithAnotherThread() {
    return !atHand.isEmpty() && holder != Thread.currentThread()
        || calls.anyRunning(partition -> true);
  }

  /** Hands nothing out while the action runs, and nothing ever again if it throws. */
  void withhold(Runnable action) {
    synchronized (fetcher) {
      withheld++;
    }
    try {
      action.run();
    } finally {
      synchronized (fetcher) {
        withheld--;
        fetcher.notifyAll();
      }
    }
  }

  /** One poll throws this. */
  void report(MqException error) {
    synchronized (fetcher) {
      errors.add(error);
      fetcher.notifyAll();
    }
  }

  /** Every poll throws this from now on. */
  void end(MqException reason) {
    synchronized (fetcher) {
      errors.end(reason);
      if (reason.kind() == MqException.Kind.CLOSED) {
        closed.complete(null);
      }
      fetcher.notifyAll();
    }
  }
}

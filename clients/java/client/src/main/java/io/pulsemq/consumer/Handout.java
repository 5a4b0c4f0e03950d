package io.pulsemq.consumer;

import io.pulsemq.MqException;
import io.pulsemq.Partition;
import io.pulsemq.consumer.GroupOffsets.Progress;
import io.pulsemq.consumer.HandlerCalls.Call;
import io.pulsemq.internal.CallbackThread;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.PollErrors;
import io.pulsemq.internal.Unfinished;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.function.BooleanSupplier;
import java.util.function.Predicate;

/** Hands a member's records to the application, and knows which ones it is working on. */
final class Handout {
  /** Completes when the application closes the consumer. */
  final CompletableFuture<Void> closed = new CompletableFuture<>();

  final HandlerCalls calls = new HandlerCalls();
  final ReadActivity activity;
  final ReadPositions positions;
  final OpenReads reads;
  final Rewinds rewinds;
  private final Fetcher fetcher;
  private final GroupOffsets offsets;
  private final Duration pollInterval;
  private final PollLimit limit;
  private final PollErrors errors = new PollErrors();
  private Deadline sessionEnd = Deadline.never();
  private int withheld;

  // How many records the last poll returned, and when.
  private int returned;
  private long returnedNanos;

  Handout(Fetcher fetcher, GroupOffsets offsets, GroupConsumer.Settings settings) {
    this.fetcher = fetcher;
    this.offsets = offsets;
    pollInterval = settings.pollInterval();
    limit = new PollLimit(pollInterval);
    activity = new ReadActivity(fetcher, calls);
    positions = new ReadPositions(fetcher, offsets);
    reads = new OpenReads(offsets, positions, calls, settings);
    rewinds = new Rewinds(fetcher, offsets, positions, calls);
  }

  List<ConsumerRecord> poll(int max, Deadline deadline, boolean byLoop) {
    List<ConsumerRecord> records = new ArrayList<>();
    synchronized (fetcher) {
      checkReadable();
      if (returned > 0) {
        limit.processed(returned, System.nanoTime() - returnedNanos);
        returned = 0;
      }
      int count = limit.atMost(max);
      activity.beginPoll();
      try {
        reads.begin();
        if (reads.backoff.await(fetcher, deadline, errors)) {
          awaitRecords(records, count, deadline);
        }
      } finally {
        activity.endPoll();
      }
      returned = records.size();
      returnedNanos = activity.activeNanos();
      reads.delivered(records, byLoop, returnedNanos);
    }
    return records;
  }

  private void awaitRecords(List<ConsumerRecord> records, int max, Deadline deadline) {
    while (!reads.limit(deadline).await(fetcher, () -> take(() -> fetcher.take(records, max)))
        && !deadline.passed()) {
      reads.failIfOverdue();
    }
  }

  /** A call that fails here is not a read, so a later commit still covers the last one. */
  private void checkReadable() {
    activity.checkNoReader();
    abandon();
    if (errors.hasEnded()) {
      errors.throwNext();
    }
    Deadline.throwIfInterrupted();
  }

  /** Gives back the current record of a loop that the application has left. */
  void endIteration() {
    synchronized (fetcher) {
      reads.endLoop();
    }
  }

  /** Throws once if the application has left its loop without acking the current record. */
  void failIfLoopLeftOpen() {
    synchronized (fetcher) {
      MqException error = reads.takeLeftOpen();
      if (error != null) {
        throw error;
      }
    }
  }

  void beginLoop(int concurrency) {
    synchronized (fetcher) {
      activity.checkNoReader();
      abandon();
      if (!errors.hasEnded()) {
        reads.beginHandlerLoop();
      }
      returned = 0;
      activity.beginLoop(concurrency);
    }
  }

  // The loop calls the next two methods while it holds the monitor.

  boolean takeForCall(List<ConsumerRecord> records, int max) {
    return take(() -> fetcher.takeOne(records, max, calls.busy()));
  }

  Call beginCall(List<ConsumerRecord> records, PollLimit batchLimit) {
    Progress progress = offsets.owned().get(records.getFirst().partition());
    var call = new Call(progress, records, batchLimit);
    calls.add(call);
    positions.give(progress, records, 0, records.size(), 0);
    return call;
  }

  void detachOverdueCalls() {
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

  /**
   * Prepares a commit, and returns where it must reach in each partition. A rebalance listener
   * doesn't ack the last read, because the polling thread may be working on it.
   */
  Map<Progress, Place> beginCommit(boolean ackLastRead) {
    synchronized (fetcher) {
      reads.failIfEarlierAreOpen("before a commit of later messages");
      Map<Progress, Place> ends = new HashMap<>();
      Call own = calls.ofCurrentThread();
      if (own != null) {
        requireFinished(own);
        ends.put(own.progress, Place.at(own.nextOffset));
      }
      if (ackLastRead) {
        for (Progress progress : reads.last()) {
          progress.finish(progress.readFrom, Long.MAX_VALUE);
          ends.put(progress, progress.given);
        }
        fetcher.notifyAll();
      }
      for (Progress progress : offsets.released ? offsets.owned().values() : offsets.active()) {
        if (offsets.released || offsets.isOwned(progress)) {
          ends.putIfAbsent(progress, progress.processed());
        }
      }
      return ends;
    }
  }

  /** Fails a handler's commit that would report success without covering the handler's records. */
  private void requireFinished(Call call) {
    Progress progress = call.progress;
    boolean decidedElsewhere =
        !offsets.isOwned(progress) || progress.acks != call.acks || progress.acks.blocked();
    if (!decidedElsewhere && progress.processed().offset() < call.nextOffset) {
      positions.giveBack(progress, 0, Long.MAX_VALUE);
      throw Unfinished.of(
          progress.ownership.partition(),
          progress.given.offset(),
          "before its handler's commit",
          "Add consumer.ack(record) before commit(), or just return from the handler");
    }
  }

  /**
   * Waits for the handler calls that have returned so far, so that a commit covers them. A send
   * callback can't wait for them, because it blocks the thread that ends them.
   */
  void awaitReturnedCalls() {
    synchronized (fetcher) {
      long end = calls.returnedCount();
      BooleanSupplier ended =
          () -> offsets.active().stream().noneMatch(each -> calls.isSendingBefore(each, end));
      if (!CallbackThread.isAnyCurrent() && !Deadline.after(pollInterval).await(fetcher, ended)) {
        throw new MqException(
            MqException.Kind.TIMEOUT, "cannot commit: a handler's sends are still pending");
      }
    }
  }

  /** Waits until the earlier handler calls of a partition have ended. Hold the monitor. */
  void awaitSends(Progress progress) {
    if (!progress.sending.isEmpty()) {
      Deadline.after(pollInterval).await(fetcher, progress.sending::isEmpty);
    }
  }

  /** Returns whether a partition has moved before the records up to its end were committed. */
  boolean lostUncommitted(Map<Progress, Place> ends) {
    synchronized (fetcher) {
      return ends.keySet().stream()
          .anyMatch(each -> !offsets.isOwned(each) && each.uncommittedBefore(ends.get(each)));
    }
  }

  /** Finishes a record if it is open. With {@code skip}, that works after an abort too. */
  void ack(ConsumerRecord record, boolean skip) {
    synchronized (fetcher) {
      finish(record, skip);
      acked();
    }
  }

  void ack(Collection<ConsumerRecord> records) {
    synchronized (fetcher) {
      records.forEach(record -> finish(record, false));
      acked();
    }
  }

  private void finish(ConsumerRecord record, boolean skip) {
    Progress progress = offsets.owned().get(record.partition());
    if (progress == null || calls.isDetachedHere(record.partition())) {
      return;
    }
    if (progress.collected.contains(record)) {
      progress.collected.remove(record.offset(), record.offset() + 1);
    }
    if (!progress.open.contains(record)) {
      return;
    }
    if (skip) {
      progress.skip(record.offset());
    } else {
      progress.finish(record.offset(), record.offset() + 1);
    }
  }

  private void acked() {
    activity.touch();
    fetcher.notifyAll();
  }

  /** Nobody waits for the records of the last read any more. */
  void abandon() {
    synchronized (fetcher) {
      reads.release();
      fetcher.notifyAll();
    }
  }

  void renewSession(Deadline end) {
    synchronized (fetcher) {
      sessionEnd = end;
      fetcher.notifyAll();
    }
  }

  /**
   * Returns whether a handover has to wait. Once the member has ended, it waits for neither
   * transactions nor the records of earlier reads.
   */
  boolean isWorkingOn(Set<Partition> partitions, boolean onlyLastRead) {
    boolean running = !errors.hasEnded();
    Predicate<Progress> working =
        each ->
            reads.isAtHand(each)
                || calls.isSending(each)
                || running && (each.acks.open != null || !onlyLastRead && each.isBusy());
    return calls.anyRunning(partitions::contains)
        || offsets.activeWhere(working).stream().anyMatch(partitions::contains);
  }

  /** Returns whether the application has records of a partition that is no longer being read. */
  boolean holdsRevoked() {
    synchronized (fetcher) {
      Predicate<Partition> revoked = partition -> !fetcher.partitions().contains(partition);
      return !reads.last().isEmpty() && sessionEnd.passed()
          || calls.anyRunning(revoked)
          || reads.last().stream().anyMatch(each -> revoked.test(each.ownership.partition()));
    }
  }

  boolean isWithAnotherThread() {
    return reads.isWithAnotherThread() || calls.anyUnfinished();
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

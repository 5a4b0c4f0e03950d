package io.pulsemq.consumer;

import io.pulsemq.MqException;
import io.pulsemq.Partition;
import io.pulsemq.Position;
import io.pulsemq.consumer.HandlerCalls.Call;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.PollErrors;
import io.pulsemq.protocol.Code;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.BooleanSupplier;
import org.jspecify.annotations.Nullable;

/** Hands a member's records to the application, and knows which ones it is working on. */
final class Handout {
  /** A read that has been pending for this long is not collecting a batch to commit. */
  private static final Duration IDLE_READ = Duration.ofSeconds(1);

  final HandlerCalls calls = new HandlerCalls();
  private final Fetcher fetcher;
  private final GroupOffsets offsets;
  private final boolean autoMark;
  private final PollLimit limit;
  private final PollErrors errors = new PollErrors();

  /** The partitions of the last poll's records, until the next poll. */
  private final Set<GroupOffsets.Progress> atHand = new LinkedHashSet<>();

  /** The same partitions. They stay here after a close, because a commit still covers them. */
  private final Set<GroupOffsets.Progress> lastRead = new LinkedHashSet<>();

  private @Nullable ConsumerRecord last;

  /** The record that a close has taken back while its inline handler was still running. */
  private @Nullable ConsumerRecord abandoned;

  private @Nullable Thread holder;
  private Deadline sessionEnd = Deadline.never();
  private long activeNanos = System.nanoTime();
  private long readBeganNanos;
  private boolean polling;

  /** Whether an idle poll has ended since the last handover began. */
  private boolean wasIdle;

  /** Whether a {@link HandlerLoop} is running. */
  private boolean handling;

  /** Whether {@link GroupConsumer#handle} is polling, and calling its handler on that thread. */
  private boolean handlingInline;

  private boolean closed;
  private int withheld;

  /** Whether an error has ended the handler loop, and nothing has polled since. */
  private boolean loopEnded;

  /** Whether a partition may have to go back because its transaction did not commit. */
  private boolean rewinding;

  Handout(Fetcher fetcher, GroupOffsets offsets, boolean autoMark, Duration pollInterval) {
    this.fetcher = fetcher;
    this.offsets = offsets;
    this.autoMark = autoMark;
    limit = new PollLimit(pollInterval);
  }

  List<ConsumerRecord> poll(int max, Deadline deadline) {
    List<ConsumerRecord> records = new ArrayList<>();
    synchronized (fetcher) {
      beginRead();
      int count = Math.min(max, limit.next(System.nanoTime()));
      polling = true;
      try {
        deadline.await(fetcher, () -> take(() -> fetcher.take(records, count)));
      } finally {
        wasIdle |= isIdle();
        polling = false;
        touch();
      }
      limit.returned(records.size(), activeNanos);
      holder = Thread.currentThread();
      for (ConsumerRecord record : records) {
        GroupOffsets.Progress progress = offsets.owned().get(record.partition());
        give(progress, record, record);
        last = record;
        if (atHand.add(progress)) {
          lastRead.add(progress);
          offsets.activate(progress);
        }
      }
    }
    return records;
  }

  private void checkNoReader() {
    if (handling) {
      throw new IllegalStateException(
          "a handler loop is running on this consumer: to use more threads, set its concurrency");
    }
    if (polling) {
      throw new IllegalStateException(
          "another thread is already polling this consumer: use one consumer per thread");
    }
  }

  private void beginRead() {
    checkNoReader();
    if (autoMark) {
      atHand.forEach(this::markGiven);
    }
    abandon();
    lastRead.clear();
    readBeganNanos = System.nanoTime();
  }

  private static void give(
      GroupOffsets.Progress progress, ConsumerRecord first, ConsumerRecord last) {
    progress.given = Place.after(last);
    progress.firstGiven = Math.min(progress.firstGiven, first.offset());
    progress.acks.delivered(first.offset());
  }

  void beginLoop() {
    synchronized (fetcher) {
      checkNoReader();
      takeBack();
      beginRead();
      handling = true;
      loopEnded = false;
    }
  }

  // The loop calls the next five methods while it holds the monitor.

  void endLoop() {
    handling = false;
    touch();
  }

  boolean isClosed() {
    return closed;
  }

  boolean takeForCall(List<ConsumerRecord> records, int max) {
    return take(() -> fetcher.takeOne(records, max, calls.busy()));
  }

  Call beginCall(List<ConsumerRecord> records) {
    GroupOffsets.Progress progress = offsets.owned().get(records.get(0).partition());
    var call = new Call(progress, records);
    calls.add(call);
    give(progress, records.get(0), records.get(records.size() - 1));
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
    } else if (isOwned(progress) && !(succeeded && call.state == HandlerCalls.State.CLOSING)) {
      long from = Math.max(call.firstOffset, progress.acks.coveredEnd());
      if (from < progress.given.offset()) {
        move(progress, Position.offset(from));
      }
    }
    readBeganNanos = System.nanoTime();
    fetcher.notifyAll();
  }

  /** Throws the next error, or else takes records from the fetcher if the member may have any. */
  private boolean take(BooleanSupplier fromFetcher) {
    errors.throwNext();
    if (!rewindAll() || withheld > 0 || sessionEnd.passed()) {
      return false;
    }
    try {
      return fromFetcher.getAsBoolean();
    } catch (PartitionException e) {
      if (!e.stopped()) {
        markSkipped(offsets.owned().get(e.partition()), fetcher.cursor(e.partition()).given);
      }
      throw e;
    }
  }

  /** Marks a gap in the log as processed, unless a record before it is still unprocessed. */
  private void markSkipped(GroupOffsets.Progress progress, Place next) {
    long processed = progress.processed.offset();
    boolean finished = !progress.acks.blocked() && progress.given.offset() <= processed;
    if (finished && next.offset() > processed) {
      progress.given = next;
      progress.processed = next;
      offsets.activate(progress);
    }
  }

  /** Makes the next poll look for partitions to rewind. The caller holds the monitor. */
  void checkRewinds() {
    rewinding = true;
  }

  /**
   * Makes the next poll rewind every partition that has unprocessed records. An aborted
   * transaction's function may have failed before it acknowledged them. A partition with an open
   * transaction is left to that transaction.
   */
  void rewindUnprocessed() {
    synchronized (fetcher) {
      for (GroupOffsets.Progress progress : offsets.owned().values()) {
        boolean sought = progress.acks.began < 0;
        boolean unprocessed = progress.processed.offset() < progress.given.offset();
        if (unprocessed && !sought && !progress.acks.blocked()) {
          progress.needRewind(-1); // No record has failed, so any of them can be acknowledged.
          rewinding = true;
        }
      }
      fetcher.notifyAll();
    }
  }

  /** Returns false while the poll has to wait for the outcome of a transaction. */
  private boolean rewindAll() {
    if (!rewinding) {
      return true;
    }
    boolean known = true;
    boolean delayed = false;
    for (GroupOffsets.Progress progress : offsets.owned().values()) {
      if (progress.lost || !progress.acks.rewind || progress.acks.open != null) {
        continue;
      }
      if (calls.busy().contains(progress.ownership.partition())) {
        delayed = true;
      } else if (progress.acks.unknown) {
        known = false;
        learnOutcome(progress);
      } else {
        rewind(progress);
      }
    }
    rewinding = delayed || !known;
    return known;
  }

  private void rewind(GroupOffsets.Progress progress) {
    long offset = progress.resume();
    progress.acks.rewind = false;
    progress.acks.first = Long.MAX_VALUE;
    progress.processed = Place.at(offset);
    move(progress, Position.offset(offset));
  }

  private void learnOutcome(GroupOffsets.Progress progress) {
    PartitionAcks acks = progress.acks;
    MqException failed = acks.askFailure;
    if (failed != null) {
      acks.askFailure = null;
      throw new PartitionException(progress.ownership.partition(), failed, false);
    }
    if (acks.askingBroker) {
      return;
    }
    acks.askingBroker = true;
    fetcher.loop.when(
        offsets.fetch(progress.ownership),
        found -> {
          acks.askingBroker = false;
          acks.unknown = false;
          if (progress.acks == acks && found.committed() >= acks.staged.offset()) {
            progress.transactionCommitted();
          }
        },
        failure -> {
          if (failure.code() == Code.STALE_EPOCH) {
            lose(progress);
          } else if (!offsets.shouldRetry(failure)) {
            acks.askFailure = failure;
          }
          fetcher.loop.after(offsets.recover(progress, failure), () -> acks.askingBroker = false);
        });
  }

  /** Stops reading a partition that the broker has given to another member. */
  void lose(GroupOffsets.Progress progress) {
    synchronized (fetcher) {
      if (isOwned(progress)) {
        progress.lost = true;
        fetcher.remove(progress.ownership.partition());
      }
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
      if (holder == Thread.currentThread()) {
        restoreAbandoned();
      }
      Set<GroupOffsets.Progress> covered = new LinkedHashSet<>(lastRead);
      if (offsets.released) {
        covered.addAll(offsets.owned().values());
      } else {
        offsets.active().stream().filter(this::isOwned).forEach(covered::add);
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
          .anyMatch(each -> !isOwned(each) && each.uncommittedBefore(ends.get(each)));
    }
  }

  /** Notes that the application marks or commits. That also restarts the poll interval. */
  void noteCommit() {
    synchronized (fetcher) {
      offsets.groupCommits = true;
      touch();
    }
  }

  private boolean isOwned(GroupOffsets.Progress progress) {
    return !progress.lost && offsets.owned().get(progress.ownership.partition()) == progress;
  }

  void mark(ConsumerRecord record) {
    synchronized (fetcher) {
      noteCommit();
      if (abandoned != null
          && abandoned.offset() == record.offset()
          && abandoned.partition().equals(record.partition())) {
        restoreAbandoned();
      }
      GroupOffsets.Progress progress = offsets.owned().get(record.partition());
      if (progress == null || record.offset() >= progress.given.offset()) {
        return;
      }
      if (record.offset() >= progress.processed.offset()) {
        progress.processed = Place.after(record);
      }
      PartitionAcks acks = progress.acks;
      if (!acks.rewind || acks.open != null || acks.unknown) {
        return;
      }
      if (acks.failed < 0) {
        // The abort happened in another partition. The rewind need not repeat this record.
        acks.acked = Math.max(acks.acked, record.offset() + 1);
        acks.first = acks.acked;
      } else if (record.offset() >= acks.first) {
        // The application skips a record whose transaction was aborted.
        acks.acked = record.offset() + 1;
        rewind(progress);
      }
    }
  }

  void seek(Partition partition, Position position) {
    synchronized (fetcher) {
      GroupOffsets.Progress progress = offsets.owned().get(partition);
      if (progress != null) {
        progress.acks = new PartitionAcks();
        move(progress, position);
      }
    }
  }

  /** Delivers a record again, unless a transaction has acknowledged it. */
  void redeliver(ConsumerRecord record) {
    synchronized (fetcher) {
      GroupOffsets.Progress progress = offsets.owned().get(record.partition());
      if (progress != null && !progress.acks.covers(record.offset())) {
        move(progress, Position.offset(record.offset()));
      }
    }
  }

  /** Puts back the last records that one partition returned, or else seeks to the first one. */
  void putBack(List<ConsumerRecord> records) {
    synchronized (fetcher) {
      ConsumerRecord first = records.get(0);
      Position position = Position.offset(first.offset());
      GroupOffsets.Progress progress = offsets.owned().get(first.partition());
      if (progress != null && !progress.acks.blocked() && fetcher.putBack(records)) {
        unmark(progress, position);
      } else {
        seek(first.partition(), position);
      }
    }
  }

  private void move(GroupOffsets.Progress progress, Position position) {
    unmark(progress, position);
    Partition partition = progress.ownership.partition();
    if (fetcher.partitions().contains(partition)) {
      fetcher.seek(partition, position);
    }
  }

  /** Records from the new position on come again, so they must not count as processed. */
  private void unmark(GroupOffsets.Progress progress, Position position) {
    progress.moved = true;
    progress.gapEnd = Place.UNKNOWN;
    Partition partition = progress.ownership.partition();
    if (last != null && last.partition().equals(partition)) {
      last = null;
    }
    if (abandoned != null && abandoned.partition().equals(partition)) {
      abandoned = null;
    }
    Place to = position instanceof Position.Offset at ? Place.at(at.offset()) : Place.UNKNOWN;
    if (to.offset() < progress.given.offset()) {
      progress.given = to;
    }
    if (to.offset() < progress.processed.offset()) {
      progress.processed = to;
    }
  }

  /** The last record comes again, if it is at hand and not marked. */
  void takeBack() {
    synchronized (fetcher) {
      GroupOffsets.Progress progress = last == null ? null : offsets.owned().get(last.partition());
      if (atHand.contains(progress) && progress.processed.offset() <= last.offset()) {
        redeliver(last);
      }
    }
  }

  void setHandlingInline(boolean running) {
    synchronized (fetcher) {
      handlingInline = running;
      abandoned = null;
    }
  }

  /** Keeps later commits from covering the record of a handler that a close no longer waits for. */
  void abandonInlineCall() {
    synchronized (fetcher) {
      if (handlingInline && last != null && isWithAnotherThread()) {
        ConsumerRecord running = last;
        takeBack();
        abandoned = running;
      }
    }
  }

  /** Lets commits cover the abandoned record again, because its handler has finished it. */
  void restoreAbandoned() {
    synchronized (fetcher) {
      if (abandoned != null && offsets.owned().containsKey(abandoned.partition())) {
        GroupOffsets.Progress progress = offsets.owned().get(abandoned.partition());
        progress.given = Place.after(abandoned);
        offsets.activate(progress);
      }
      abandoned = null;
    }
  }

  /** Nobody waits for the records at hand any more, and no later poll marks them. */
  void abandon() {
    synchronized (fetcher) {
      atHand.clear();
      fetcher.notifyAll();
    }
  }

  void touch() {
    synchronized (fetcher) {
      activeNanos = System.nanoTime();
    }
  }

  void setLoopEnded(boolean ended) {
    synchronized (fetcher) {
      loopEnded = ended;
    }
  }

  boolean hasLoopEnded() {
    synchronized (fetcher) {
      return loopEnded;
    }
  }

  void renewSession(Deadline end) {
    synchronized (fetcher) {
      sessionEnd = end;
      fetcher.notifyAll();
    }
  }

  boolean absentFor(Duration interval) {
    synchronized (fetcher) {
      if (handling) {
        return calls.anyOlderThan(interval);
      }
      return !polling && (loopEnded || System.nanoTime() - activeNanos > interval.toNanos());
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

  private boolean isIdle() {
    boolean reading = polling || handling && calls.busy().isEmpty();
    return reading && System.nanoTime() - readBeganNanos >= IDLE_READ.toNanos();
  }

  void beginHandover() {
    synchronized (fetcher) {
      wasIdle = false;
    }
  }

  /** Returns whether the application may be about to commit records of these partitions. */
  boolean awaitsCommit(Set<Partition> partitions) {
    if (autoMark || !offsets.groupCommits || wasIdle || isIdle() || errors.hasEnded()) {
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

  void dropTemporaryErrors() {
    synchronized (fetcher) {
      errors.dropTemporary();
    }
  }

  /** Every poll throws this from now on. */
  void end(MqException reason) {
    synchronized (fetcher) {
      errors.end(reason);
      closed |= reason.kind() == MqException.Kind.CLOSED;
      fetcher.notifyAll();
    }
  }
}

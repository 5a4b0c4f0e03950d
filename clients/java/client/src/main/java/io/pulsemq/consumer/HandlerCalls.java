package io.pulsemq.consumer;

import io.pulsemq.Partition;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Predicate;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/**
 * The running calls of a {@link HandlerLoop}, at most one for each partition. A partition stays
 * busy until its call returns, even if it has moved and come back. The exception is one overdue
 * call for each partition, which may never return. The fetcher's monitor guards this class.
 */
final class HandlerCalls {
  private final Map<Partition, Call> running = new HashMap<>();

  /** Canceled calls that have outlasted the poll interval. They keep only their threads. */
  private final Map<Partition, Call> detached = new HashMap<>();

  /** The number of calls that have returned, and wait for their sends. */
  private int sending;

  /** The number of calls that have ever waited for their sends. */
  private long returnedCount;

  /** Whether a close has stopped waiting for the calls. */
  private boolean abandoned;

  enum State {
    /** A successful return finishes the call's records, unless the call was interrupted. */
    RUNNING,
    /** The call has closed its own consumer. */
    CLOSING,
    /** The partition has moved, and the thread was interrupted. */
    CANCELED,
    /** A close has interrupted the thread, and the loop no longer waits for it. */
    ABANDONED
  }

  /** One call of the handler, on the thread that created this object. */
  static final class Call {
    final GroupOffsets.Progress progress;
    final Thread thread = Thread.currentThread();
    final long startedNanos = System.nanoTime();

    // The handler may change its list.
    final long firstOffset;
    final long nextOffset;
    final int count;

    /** The end of the records that this call decides. Later ones were given back. */
    long ownedEnd;

    /** A seek or a rewind replaces the partition's object. A running call then finishes nothing. */
    PartitionAcks acks;

    State state = State.RUNNING;

    // The call's neighbors in its partition's SendingCalls.
    @Nullable Call previous;
    @Nullable Call next;

    /** Whether the member has left its group during this call. It leaves only once for each. */
    private boolean leftBehind;

    /** The call's place in the order of those that have waited for their sends. */
    private long returnedIndex;

    private final PollLimit limit;

    Call(GroupOffsets.Progress progress, List<ConsumerRecord> records, PollLimit limit) {
      this.progress = progress;
      this.limit = limit;
      firstOffset = records.getFirst().offset();
      nextOffset = records.getLast().offset() + 1;
      ownedEnd = nextOffset;
      count = records.size();
      acks = progress.acks;
    }

    /** Leaves the records from this offset on to the call that gets them next. */
    void disownFrom(long offset) {
      ownedEnd = Math.min(ownedEnd, offset);
    }

    /** Adapts the size of later batches to the time that this call has taken. */
    void adaptLimit(long nowNanos) {
      limit.processed(count, nowNanos - startedNanos);
    }

    boolean wasInterrupted() {
      return state == State.CANCELED || state == State.ABANDONED;
    }

    private boolean isOlderThan(Duration interval) {
      return System.nanoTime() - startedNanos > interval.toNanos();
    }

    private void interrupt(State reason) {
      if (!wasInterrupted()) {
        thread.interrupt();
      }
      state = reason;
    }
  }

  void add(Call call) {
    running.put(call.progress.ownership.partition(), call);
  }

  void remove(Call call) {
    running.remove(call.progress.ownership.partition(), call);
    detached.remove(call.progress.ownership.partition(), call);
  }

  /**
   * Frees the partitions of overdue calls that the member has left behind, and returns whether
   * there were any. A partition's second such call keeps it busy, so that a message that always
   * hangs takes only two threads.
   */
  boolean detachOverdue(Duration interval) {
    for (Call call : running.values()) {
      if (call.leftBehind
          && call.wasInterrupted()
          && call.isOlderThan(interval)
          && detached.putIfAbsent(call.progress.ownership.partition(), call) == null) {
        call.adaptLimit(System.nanoTime());
      }
    }
    return running.values().removeAll(detached.values());
  }

  /** Returns whether this thread runs a call whose records may now belong to a newer call. */
  boolean isDetachedHere(Partition partition) {
    Call call = detached.get(partition);
    return call != null && call.thread == Thread.currentThread();
  }

  boolean isEmpty() {
    return running.isEmpty() && detached.isEmpty();
  }

  /** Returns a live view of the partitions that can't start a call. */
  Set<Partition> busy() {
    return running.keySet();
  }

  /** Returns whether a partition's open records belong to calls. */
  boolean has(GroupOffsets.Progress progress) {
    Call call = running.get(progress.ownership.partition());
    return !progress.sending.isEmpty() || call != null && call.progress == progress;
  }

  @Nullable Call ofCurrentThread() {
    return all().filter(call -> call.thread == Thread.currentThread()).findAny().orElse(null);
  }

  void beginSending(Call call) {
    sending++;
    call.returnedIndex = returnedCount++;
    call.progress.sending.add(call);
  }

  void endSending(Call call) {
    sending--;
    call.progress.sending.remove(call);
  }

  boolean isSending(GroupOffsets.Progress progress) {
    return !progress.sending.isEmpty() && !abandoned;
  }

  long returnedCount() {
    return returnedCount;
  }

  /** Works like {@link #isSending} for the calls that an earlier {@link #returnedCount} covers. */
  boolean isSendingBefore(GroupOffsets.Progress progress, long count) {
    return isSending(progress) && progress.sending.getFirst().returnedIndex < count;
  }

  boolean areAbandoned() {
    return abandoned;
  }

  /** Returns whether a call whose result can still count is running or waits for its sends. */
  boolean anyUnfinished() {
    return sending > 0 && !abandoned || anyRunning(partition -> true);
  }

  /** Returns whether a call has outlasted the interval, and the member has yet to leave for it. */
  boolean anyOverdue(Duration interval) {
    return any(call -> !call.leftBehind && call.isOlderThan(interval));
  }

  void cancelOverdue(Duration interval) {
    cancel(partition -> running.get(partition).isOlderThan(interval));
  }

  /** Notes that the member is leaving its group without waiting for the running calls. */
  void leaveBehind() {
    running.values().forEach(call -> call.leftBehind = true);
  }

  long countLeftBehind() {
    return all().filter(call -> call.leftBehind).count();
  }

  boolean isLeftBehind(Partition partition) {
    Call call = running.get(partition);
    return call != null && call.leftBehind;
  }

  /** Returns whether one of the selected partitions has a call whose result can still count. */
  boolean anyRunning(Predicate<Partition> selected) {
    return any(
        call -> call.state == State.RUNNING && selected.test(call.progress.ownership.partition()));
  }

  /** Returns whether the loop has a call to wait for. */
  boolean anyAwaited() {
    return sending > 0 && !abandoned || any(call -> call.state != State.ABANDONED);
  }

  private boolean any(Predicate<Call> condition) {
    return all().anyMatch(condition);
  }

  private Stream<Call> all() {
    return Stream.concat(running.values().stream(), detached.values().stream());
  }

  void cancel(Predicate<Partition> selected) {
    running.forEach(
        (partition, call) -> {
          if (call.state == State.RUNNING && selected.test(partition)) {
            call.progress.callCanceled = true;
            call.interrupt(State.CANCELED);
          }
        });
  }

  /** Keeps a close from waiting for the handler that has called it. */
  void closingFromCurrentThread() {
    for (Call call : running.values()) {
      if (call.thread == Thread.currentThread() && call.state == State.RUNNING) {
        call.state = State.CLOSING;
      }
    }
  }

  void abandon() {
    abandoned = true;
    all()
        .filter(call -> call.state != State.CLOSING)
        .forEach(call -> call.interrupt(State.ABANDONED));
  }
}

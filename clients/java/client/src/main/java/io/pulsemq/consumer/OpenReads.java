package io.pulsemq.consumer;

import io.pulsemq.MqException;
import io.pulsemq.consumer.GroupOffsets.Progress;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.Unfinished;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import org.jspecify.annotations.Nullable;

/**
 * Tracks the records that polls and loops have returned, and fails a call that would pass an open
 * one: "When a record is finished" in docs/protocol/behaviour.md. The fetcher's monitor guards it.
 */
final class OpenReads {
  /**
   * The number of distinct delivery times in a poll interval. Records that share a time share a
   * range, which bounds the memory of a manual loop that doesn't ack.
   */
  private static final int TIMES_MAX = 1000;

  private static final String ADVICE =
      "Add consumer.ack(record) after you process or skip it, or use consumer.handle()";
  private static final String ADVICE_ON_MODE =
      ". To ack later, as with threads, set autoMark(false)";

  final UnfinishedBackoff backoff = new UnfinishedBackoff();
  private final GroupOffsets offsets;
  private final ReadPositions positions;
  private final HandlerCalls calls;
  private final boolean manual;
  private final Duration pollInterval;
  private final long createdNanos = System.nanoTime();

  /** The partitions of the last read. They stay after a close, because a commit covers them. */
  private final List<Progress> last = new ArrayList<>();

  /** The thread that is working on the last read. It is null once nobody waits for that work. */
  private @Nullable Thread holder;

  private boolean inLoop;

  /** The next commit's error, if the application has left its loop with an open record. */
  private @Nullable MqException leftOpen;

  /** The earliest time at which a record can be overdue. It is null if none is open. */
  private @Nullable Deadline due;

  OpenReads(
      GroupOffsets offsets,
      ReadPositions positions,
      HandlerCalls calls,
      GroupConsumer.Settings settings) {
    this.offsets = offsets;
    this.positions = positions;
    this.calls = calls;
    manual = !settings.autoMark();
    pollInterval = settings.pollInterval();
  }

  /** Starts a poll or a loop's iteration, unless the application has left a record unfinished. */
  void begin() {
    Progress unfinished = null;
    for (int i = 0; i < last.size(); i++) {
      Progress progress = last.get(i);
      progress.readFrom = Long.MAX_VALUE;
      if (!manual && unfinished == null && progress.isBusy() && offsets.isOwned(progress)) {
        unfinished = progress;
      }
    }
    last.clear();
    leftOpen = null;
    if (unfinished != null) {
      throw giveAllBack(unfinished, "before the next read", ADVICE + ADVICE_ON_MODE);
    }
    failIfOverdue();
  }

  /** Starts a handler loop, which would never finish the open records of a poll. */
  void beginHandlerLoop() {
    endLoop();
    begin();
    failIfEarlierAreOpen("before the handlers started");
  }

  /** Opens the records that a read returns. */
  void delivered(List<ConsumerRecord> records, boolean byLoop, long nowNanos) {
    holder = Thread.currentThread();
    inLoop = byLoop;
    long since = manual && !records.isEmpty() ? stamp(nowNanos) : 0;
    int from = 0;
    while (from < records.size()) {
      ConsumerRecord first = records.get(from);
      int to = from + 1;
      while (to < records.size() && records.get(to).partition().equals(first.partition())) {
        to++;
      }
      Progress progress = offsets.owned().get(first.partition());
      positions.give(progress, records, from, to, since);
      if (progress.readFrom == Long.MAX_VALUE) {
        progress.readFrom = first.offset();
        last.add(progress);
      }
      from = to;
    }
  }

  private long stamp(long nowNanos) {
    long grain = Math.max(1, pollInterval.toNanos() / TIMES_MAX);
    long since = ((nowNanos - createdNanos) / grain + 1) * grain;
    if (due == null) {
      due = dueAfter(since);
    }
    return since;
  }

  private Deadline dueAfter(long since) {
    return new Deadline(createdNanos + since + pollInterval.toNanos());
  }

  /** Returns how long a read may wait before it calls {@link #failIfOverdue} again. */
  Deadline limit(Deadline deadline) {
    return due != null && due.nanoTime() - deadline.nanoTime() < 0 ? due : deadline;
  }

  void failIfOverdue() {
    if (due == null || !due.passed()) {
      return;
    }
    Progress oldest = null;
    for (Progress each : offsets.owned().values()) {
      if (each.isBusy() && (oldest == null || each.open.firstSince() < oldest.open.firstSince())) {
        oldest = each;
      }
    }
    due = oldest == null ? null : dueAfter(oldest.open.firstSince());
    if (due != null && due.passed()) {
      throw giveAllBack(oldest, "within the pollInterval of " + pollInterval, ADVICE);
    }
  }

  /** Fails if a record is open that belongs to neither the last read nor a handler call. */
  void failIfEarlierAreOpen(String when) {
    for (Progress progress : offsets.active()) {
      if (progress.isBusy() && !calls.has(progress) && progress.open.hasBelow(progress.readFrom)) {
        throw giveAllBack(progress, when, "Add consumer.ack(records) after your work");
      }
    }
  }

  private MqException giveAllBack(Progress cause, String when, String advice) {
    long offset = cause.open.first().offset();
    for (Progress progress : offsets.owned().values()) {
      if (!calls.has(progress)) {
        positions.giveBack(progress, 0, Long.MAX_VALUE);
      }
      // Acks after an unfinished record are no progress, because those records come again.
      long processed = progress.processed().offset();
      if (processed != progress.processedAtError) {
        progress.processedAtError = processed;
        backoff.reset();
      }
    }
    MqException error = Unfinished.of(cause.ownership.partition(), offset, when, advice);
    backoff.failed(error);
    return error;
  }

  /** Gives back the record at which the application has left its loop, unless it was acked. */
  void endLoop() {
    if (!inLoop) {
      return;
    }
    for (Progress progress : last) {
      long offset = progress.open.ceiling(progress.readFrom);
      if (progress.isBusy() && offset < Long.MAX_VALUE) {
        positions.giveBack(progress, offset, Long.MAX_VALUE);
        leftOpen =
            Unfinished.of(progress.ownership.partition(), offset, "before its loop exited", ADVICE);
      }
    }
  }

  /** Returns the error for a record that a loop has left open, only once. */
  @Nullable MqException takeLeftOpen() {
    MqException error = leftOpen;
    leftOpen = null;
    return error;
  }

  /** Returns the partitions of the last read. */
  List<Progress> last() {
    return last;
  }

  /** Returns whether the application is still working on a partition's part of the last read. */
  boolean isAtHand(Progress progress) {
    if (holder == null || progress.readFrom == Long.MAX_VALUE) {
      return false;
    }
    return progress.acks.open != null
        || progress.isBusy() && progress.open.ceiling(progress.readFrom) < Long.MAX_VALUE;
  }

  boolean isWithAnotherThread() {
    return holder != Thread.currentThread()
        && last.stream().anyMatch(each -> offsets.isOwned(each) && isAtHand(each));
  }

  /** Ends all waits for the last read. Its records stay open. */
  void release() {
    holder = null;
  }
}

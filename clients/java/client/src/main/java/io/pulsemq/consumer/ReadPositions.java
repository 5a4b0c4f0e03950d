package io.pulsemq.consumer;

import io.pulsemq.Partition;
import io.pulsemq.Position;
import io.pulsemq.consumer.GroupOffsets.Progress;
import io.pulsemq.internal.Cluster;
import java.util.List;

/**
 * Moves the positions of a member's partitions as records are handed out and delivered again. The
 * fetcher's monitor guards it.
 */
final class ReadPositions {
  private final Fetcher fetcher;
  private final GroupOffsets offsets;

  ReadPositions(Fetcher fetcher, GroupOffsets offsets) {
    this.fetcher = fetcher;
    this.offsets = offsets;
  }

  /** Opens the list's records from index {@code from} to index {@code to}, of one partition. */
  void give(Progress progress, List<ConsumerRecord> records, int from, int to, long since) {
    ConsumerRecord first = records.get(from);
    ConsumerRecord last = records.get(to - 1);
    if (first.offset() < progress.given.offset()) { // The log was truncated, or the offset reset.
      discardFrom(progress, Place.at(first.offset()));
    }
    Place before = progress.gapEnd.offset() == first.offset() ? progress.gapEnd : progress.given;
    long next = before.offset();
    int epoch = before.epoch();
    boolean isOneRange =
        last.offset() - first.offset() == to - from - 1
            && last.leaderEpoch() == first.leaderEpoch();
    int step = isOneRange ? to - from : 1;
    for (int i = from; i < to; i += step) {
      ConsumerRecord record = records.get(i);
      long base = record.offset();
      int epochBefore = base == next ? epoch : Cluster.NO_EPOCH;
      next = base + step;
      epoch = record.leaderEpoch();
      progress.open.add(base, next, epochBefore, epoch, since);
    }
    progress.given = Place.after(last);
    progress.firstGiven = Math.min(progress.firstGiven, first.offset());
    offsets.activate(progress);
  }

  /**
   * Follows a position that the fetcher has moved. After a truncation, the lost records are no
   * longer open. A gap is marked as processed, unless a record before it is still unfinished.
   */
  void markSkipped(Progress progress, Place next) {
    if (next.offset() < progress.given.offset()) {
      discardFrom(progress, next);
    }
    boolean finished = !progress.acks.blocked() && progress.open.isEmpty();
    if (finished && next.offset() > progress.processed().offset()) {
      progress.given = next;
      progress.setProcessed(next);
      offsets.activate(progress);
    }
  }

  /** Stops reading a partition that the broker has given to another member. */
  void lose(Progress progress) {
    synchronized (fetcher) {
      if (offsets.isOwned(progress)) {
        progress.lost = true;
        fetcher.remove(progress.ownership.partition());
      }
    }
  }

  /**
   * Moves a partition's position, and forgets its open records without finishing them. The records
   * of handler calls that wait for their sends stay uncommitted until those calls end.
   */
  void seek(Partition partition, Position position) {
    synchronized (fetcher) {
      Progress progress = offsets.owned().get(partition);
      if (progress != null) {
        progress.setProcessed(progress.processed());
        progress.acks.mustNotPass(progress.open.ceiling(0));
        var acks = new PartitionAcks();
        var kept = new OpenRecords();
        long keptEnd = Place.UNKNOWN.offset();
        for (HandlerCalls.Call call : progress.sending) {
          long first = progress.open.ceiling(call.firstOffset);
          if (call.acks == progress.acks && first < call.ownedEnd) {
            progress.heldThroughSeek.putIfAbsent(call, first);
            call.acks = acks;
            progress.open.transfer(call.firstOffset, call.ownedEnd, kept);
            keptEnd = Math.max(keptEnd, call.ownedEnd);
          }
        }
        progress.acks = acks;
        progress.open.clear();
        kept.transfer(0, Long.MAX_VALUE, progress.open);
        move(progress, position, position instanceof Position.Offset at ? at.offset() : keptEnd);
      }
    }
  }

  /** Delivers a partition again from its first open record in [base, next), if there is one. */
  void giveBack(Progress progress, long base, long next) {
    long first = progress.open.ceiling(base);
    if (progress.isBusy() && first < next && offsets.isOwned(progress)) {
      move(progress, Position.offset(first), first);
    }
  }

  /** Delivers a partition again from an offset, wherever seeks have moved it since. */
  void undoSeeks(Progress progress, long offset) {
    long given = progress.given.offset();
    long first = given < 0 ? offset : Math.min(offset, given);
    if (offsets.isOwned(progress)) {
      move(progress, Position.offset(first), first);
    }
  }

  /** Puts back the last records that one partition returned, or else fetches them again. */
  void putBack(List<ConsumerRecord> records) {
    synchronized (fetcher) {
      ConsumerRecord first = records.getFirst();
      Progress progress = offsets.owned().get(first.partition());
      if (progress != null && !progress.acks.rewind && fetcher.putBack(records)) {
        moved(progress, Place.at(first.offset()));
      } else {
        redeliver(first);
      }
    }
  }

  /** Delivers a partition again from a record. Earlier open records stay open. */
  void redeliver(ConsumerRecord record) {
    synchronized (fetcher) {
      Progress progress = offsets.owned().get(record.partition());
      // A pending rewind delivers the record again, unless its transaction has committed.
      if (progress != null && !progress.acks.rewind && record.offset() < progress.given.offset()) {
        move(progress, Position.offset(record.offset()), record.offset());
      }
    }
  }

  private void move(Progress progress, Position position, long firstDiscarded) {
    moved(progress, Place.at(firstDiscarded));
    Partition partition = progress.ownership.partition();
    if (fetcher.partitions().contains(partition)) {
      fetcher.seek(partition, position);
    }
  }

  private void moved(Progress progress, Place to) {
    progress.moved = true;
    progress.gapEnd = Place.UNKNOWN;
    discardFrom(progress, to);
    fetcher.notifyAll();
  }

  /** Records from this position on come again, so they are neither open nor processed. */
  private static void discardFrom(Progress progress, Place to) {
    if (to.offset() < progress.processed().offset()) {
      progress.setProcessed(to);
    }
    if (to.offset() < progress.given.offset()) {
      progress.given = to;
    }
    progress.open.remove(to.offset(), Long.MAX_VALUE);
    progress.collected.remove(to.offset(), Long.MAX_VALUE);
    progress.sending.forEach(call -> call.disownFrom(to.offset()));
    progress.acks.held.remove(to.offset(), Long.MAX_VALUE);
    progress.acks.mustNotPass(to.offset());
  }
}

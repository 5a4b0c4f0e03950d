package io.pulsemq.consumer;

import io.pulsemq.Partition;
import io.pulsemq.Position;
import java.util.List;
import org.jspecify.annotations.Nullable;

/**
 * Moves the positions of a member's partitions as records are handed out, marked and delivered
 * again. The fetcher's monitor guards it.
 */
final class ReadPositions {
  private final Fetcher fetcher;
  private final GroupOffsets offsets;

  /** The last record that a poll returned, unless its partition's position has moved since. */
  @Nullable ConsumerRecord last;

  ReadPositions(Fetcher fetcher, GroupOffsets offsets) {
    this.fetcher = fetcher;
    this.offsets = offsets;
  }

  void give(GroupOffsets.Progress progress, ConsumerRecord first, ConsumerRecord end) {
    progress.given = Place.after(end);
    progress.firstGiven = Math.min(progress.firstGiven, first.offset());
    progress.acks.delivered(first.offset());
  }

  /** Returns the record's partition, or null if the record doesn't count as handed out. */
  GroupOffsets.@Nullable Progress mark(ConsumerRecord record) {
    GroupOffsets.Progress progress = offsets.owned().get(record.partition());
    if (progress == null || record.offset() >= progress.given.offset()) {
      return null;
    }
    if (record.offset() >= progress.processed.offset()) {
      progress.processed = Place.after(record);
    }
    return progress;
  }

  /** Marks a gap in the log as processed, unless a record before it is still unprocessed. */
  void markSkipped(GroupOffsets.Progress progress, Place next) {
    long processed = progress.processed.offset();
    boolean finished = !progress.acks.blocked() && progress.given.offset() <= processed;
    if (finished && next.offset() > processed) {
      progress.given = next;
      progress.processed = next;
      offsets.activate(progress);
    }
  }

  /** Stops reading a partition that the broker has given to another member. */
  void lose(GroupOffsets.Progress progress) {
    synchronized (fetcher) {
      if (offsets.isOwned(progress)) {
        progress.lost = true;
        fetcher.remove(progress.ownership.partition());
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

  void move(GroupOffsets.Progress progress, Position position) {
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
    Place to = position instanceof Position.Offset at ? Place.at(at.offset()) : Place.UNKNOWN;
    if (to.offset() < progress.given.offset()) {
      progress.given = to;
    }
    if (to.offset() < progress.processed.offset()) {
      progress.processed = to;
    }
  }
}

package io.pulsemq.consumer;

import io.pulsemq.MqException;
import io.pulsemq.Partition;
import io.pulsemq.Position;
import io.pulsemq.internal.Deadline;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import org.jspecify.annotations.Nullable;

/** Hands a member's records to the application, and knows which ones it is working on. */
final class Handout {
  private final Fetcher fetcher;
  private final GroupOffsets offsets;
  private final boolean autoMark;

  /** The partitions of the last poll's records, until the next poll. */
  private final Set<GroupOffsets.Progress> atHand = new HashSet<>();

  private @Nullable ConsumerRecord last;
  private @Nullable Thread holder;
  private @Nullable MqException end;
  private long activeNanos = System.nanoTime();
  private boolean polling;
  private int withheld;

  Handout(Fetcher fetcher, GroupOffsets offsets, boolean autoMark) {
    this.fetcher = fetcher;
    this.offsets = offsets;
    this.autoMark = autoMark;
  }

  List<ConsumerRecord> poll(int max, Deadline deadline) {
    List<ConsumerRecord> records = new ArrayList<>();
    synchronized (fetcher) {
      if (polling) {
        throw new IllegalStateException(
            "another thread is already polling this consumer: use one consumer per thread");
      }
      if (autoMark) {
        atHand.forEach(Handout::markGiven);
      }
      abandon();
      polling = true;
      try {
        deadline.await(
            fetcher,
            () -> {
              if (end != null) {
                throw end;
              }
              return withheld == 0 && fetcher.take(records, max);
            });
      } finally {
        polling = false;
        touch();
      }
      holder = Thread.currentThread();
      for (ConsumerRecord record : records) {
        GroupOffsets.Progress progress = offsets.owned().get(record.partition());
        progress.given = Place.after(record);
        last = record;
        atHand.add(progress);
      }
    }
    return records;
  }

  private static void markGiven(GroupOffsets.Progress progress) {
    if (progress.given.offset() >= 0) {
      progress.processed = progress.given;
    }
  }

  /**
   * Marks all that was handed out; false if some of what is at hand is not the member's any more.
   */
  boolean markAll() {
    synchronized (fetcher) {
      offsets.owned().values().forEach(Handout::markGiven);
      return atHand.stream().allMatch(this::isOwned);
    }
  }

  /** Returns whether a partition of the last poll was lost before its offset was committed. */
  boolean lostUncommitted() {
    synchronized (fetcher) {
      return atHand.stream()
          .anyMatch(each -> !isOwned(each) && each.processed.offset() > each.committed);
    }
  }

  private boolean isOwned(GroupOffsets.Progress progress) {
    return !progress.lost && offsets.owned().get(progress.ownership.partition()) == progress;
  }

  void mark(ConsumerRecord record) {
    synchronized (fetcher) {
      touch();
      GroupOffsets.Progress progress = offsets.owned().get(record.partition());
      if (progress != null
          && record.offset() < progress.given.offset()
          && record.offset() >= progress.processed.offset()) {
        progress.processed = Place.after(record);
      }
    }
  }

  /** Records at or behind the place of a seek come again, so they must not count as processed. */
  void seek(Partition partition, Position position) {
    synchronized (fetcher) {
      GroupOffsets.Progress progress = offsets.owned().get(partition);
      if (progress == null) {
        return;
      }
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
      if (fetcher.partitions().contains(partition)) {
        fetcher.seek(partition, position);
      }
    }
  }

  /** The last record comes again, if it is at hand and not marked. */
  void takeBack() {
    synchronized (fetcher) {
      GroupOffsets.Progress progress = last == null ? null : offsets.owned().get(last.partition());
      if (atHand.contains(progress) && progress.processed.offset() <= last.offset()) {
        seek(last.partition(), Position.offset(last.offset()));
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

  void touch() {
    synchronized (fetcher) {
      activeNanos = System.nanoTime();
    }
  }

  boolean absentFor(Duration interval) {
    synchronized (fetcher) {
      return !polling && System.nanoTime() - activeNanos > interval.toNanos();
    }
  }

  boolean isWorkingOn(Set<Partition> partitions) {
    return atHand.stream().anyMatch(each -> partitions.contains(each.ownership.partition()));
  }

  /** Returns whether a partition of the last poll's records is no longer being read. */
  boolean holdsRevoked() {
    synchronized (fetcher) {
      return atHand.stream()
          .anyMatch(each -> !fetcher.partitions().contains(each.ownership.partition()));
    }
  }

  boolean isWithAnotherThread() {
    return !atHand.isEmpty() && holder != Thread.currentThread();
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

  /** Every poll throws this from now on. */
  void end(MqException reason) {
    synchronized (fetcher) {
      end = reason;
      fetcher.notifyAll();
    }
  }
}

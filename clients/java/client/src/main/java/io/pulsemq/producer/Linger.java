package io.pulsemq.producer;

import java.time.Duration;
import java.util.Comparator;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.NavigableSet;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.LongSupplier;

/**
 * Decides when a producer sends a batch that is not full. An idle partition skips the linger while
 * fewer than four partitions have requests in flight, and the oldest batch goes first. Without that
 * limit, keyed messages would be spread too thinly to form batches.
 */
final class Linger {
  private static final int BUSY_MAX = 4;

  private final long lingerNanos;
  private final LongSupplier clock;
  private final Set<Entry> waitingForAck = new LinkedHashSet<>();
  private final NavigableSet<Entry> waitingForTurn =
      new TreeSet<>(
          Comparator.<Entry>comparingLong(each -> each.openedNanos)
              .thenComparingInt(each -> each.id));
  private long flushedNanos = Long.MIN_VALUE;
  private int busyCount;
  private int entries;

  Linger(Duration linger, LongSupplier clock) {
    lingerNanos = linger.toNanos();
    this.clock = clock;
  }

  /** Adds a partition. If {@code send} sends a batch, it must call setBusy before it returns. */
  Entry add(Runnable send) {
    return new Entry(send);
  }

  /** Sends the oldest batches while there is room. A partition that cannot send is skipped. */
  void sendOldest() {
    while (busyCount < BUSY_MAX && !waitingForTurn.isEmpty()) {
      waitingForTurn.pollFirst().send.run();
    }
  }

  /** Ends the linger of every message that the application sent up to this time. */
  void flush(long nanos) {
    flushedNanos = Math.max(flushedNanos, nanos);
    List.copyOf(waitingForTurn).forEach(each -> each.send.run());
    List.copyOf(waitingForAck).forEach(each -> each.send.run());
  }

  /** The state of one partition. */
  final class Entry {
    private final int id = entries++;
    private final Runnable send;
    private long openedNanos;
    private boolean busy;

    private Entry(Runnable send) {
      this.send = send;
    }

    /** Records whether the partition has a request in flight. */
    void setBusy(boolean value) {
      if (busy != value) {
        busy = value;
        busyCount += value ? 1 : -1;
      }
    }

    /** Returns whether a batch that was opened at this time is due. If not, it starts waiting. */
    boolean isDue(long nanos, boolean idle) {
      stopWaiting();
      openedNanos = nanos;
      if (idle && hasTurn() || nanos <= flushedNanos || clock.getAsLong() - nanos >= lingerNanos) {
        return true;
      }
      (idle ? waitingForTurn : waitingForAck).add(this);
      return false;
    }

    void stopWaiting() {
      waitingForTurn.remove(this);
      waitingForAck.remove(this);
    }

    private boolean hasTurn() {
      return busyCount < BUSY_MAX
          && (waitingForTurn.isEmpty() || openedNanos <= waitingForTurn.first().openedNanos);
    }
  }
}

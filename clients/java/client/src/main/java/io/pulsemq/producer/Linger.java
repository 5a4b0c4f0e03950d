package io.pulsemq.producer;

import java.time.Duration;
import java.util.Comparator;
import java.util.List;
import java.util.NavigableSet;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.BiConsumer;
import java.util.function.LongSupplier;
import org.jspecify.annotations.Nullable;

/**
 * Decides when a producer sends a batch that is not full. An idle partition skips the linger while
 * fewer than four partitions have requests in flight, and the oldest batch goes first. Without that
 * limit, keyed messages would be spread too thinly to form batches.
 *
 * <p>The default linger grows with the number of those partitions, because the broker pays for each
 * batch. It stays short while few messages are pending, because their senders may be waiting for
 * them. One timer, for the oldest waiting batch, serves all partitions.
 */
final class Linger {
  private static final int BUSY_MAX = 4;
  private static final long NANOS_PER_BUSY_PARTITION = 125_000;
  private static final long NANOS_PER_PENDING_MESSAGE = 4_000;
  private static final long NANOS_MIN = 1_000_000;
  private static final long NANOS_MAX = 25_000_000;
  private static final Comparator<Entry> OLDEST_FIRST =
      Comparator.<Entry>comparingLong(each -> each.openedNanos).thenComparingInt(each -> each.id);

  private final @Nullable Duration fixed;
  private final LongSupplier clock;
  private final BiConsumer<Duration, Runnable> timer;
  private final NavigableSet<Entry> waitingForAck = new TreeSet<>(OLDEST_FIRST);
  private final NavigableSet<Entry> waitingForTurn = new TreeSet<>(OLDEST_FIRST);
  private long flushedNanos = Long.MIN_VALUE;

  /** When the batch was opened that the timer is set for. */
  private long timedNanos = Long.MAX_VALUE;

  private int busyCount;
  private int pending;
  private int entries;

  /** Takes the linger that the application has set, or null for the default. */
  Linger(@Nullable Duration fixed, LongSupplier clock, BiConsumer<Duration, Runnable> timer) {
    this.fixed = fixed;
    this.clock = clock;
    this.timer = timer;
  }

  /** Records how many messages are in the producer's buffer. */
  void setPending(int count) {
    pending = count;
  }

  /** Returns the current linger. */
  long nanos() {
    long nanos =
        Math.min(busyCount * NANOS_PER_BUSY_PARTITION, pending * NANOS_PER_PENDING_MESSAGE);
    return fixed != null ? fixed.toNanos() : Math.clamp(nanos, NANOS_MIN, NANOS_MAX);
  }

  private long nanosLeft(long openedNanos) {
    return openedNanos + nanos() - clock.getAsLong();
  }

  private void setTimer(long openedNanos) {
    if (openedNanos < timedNanos) {
      timedNanos = openedNanos;
      timer.accept(Duration.ofNanos(nanosLeft(openedNanos)), () -> timerFired(openedNanos));
    }
  }

  private void timerFired(long openedNanos) {
    if (openedNanos != timedNanos) {
      return; // The timer for an older batch has replaced this one.
    }
    timedNanos = Long.MAX_VALUE;
    for (NavigableSet<Entry> waiting : List.of(waitingForTurn, waitingForAck)) {
      while (!waiting.isEmpty() && nanosLeft(waiting.first().openedNanos) <= 0) {
        waiting.first().wake();
      }
      if (!waiting.isEmpty()) {
        setTimer(waiting.first().openedNanos);
      }
    }
  }

  /** Adds a partition. If {@code send} sends a batch, it must call setBusy before it returns. */
  Entry add(Runnable send) {
    return new Entry(send);
  }

  /** Sends the oldest batches while there is room. A partition that cannot send is skipped. */
  void sendOldest() {
    while (busyCount < BUSY_MAX && !waitingForTurn.isEmpty()) {
      waitingForTurn.first().wake();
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
    private @Nullable Set<Entry> queue;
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
      if (idle && hasTurn() || nanos <= flushedNanos || nanosLeft(nanos) <= 0) {
        return true;
      }
      queue = idle ? waitingForTurn : waitingForAck;
      queue.add(this);
      setTimer(nanos);
      return false;
    }

    void stopWaiting() {
      if (queue != null) {
        queue.remove(this);
        queue = null;
      }
    }

    private void wake() {
      stopWaiting();
      send.run();
    }

    private boolean hasTurn() {
      return busyCount < BUSY_MAX
          && (waitingForTurn.isEmpty() || openedNanos <= waitingForTurn.first().openedNanos);
    }
  }
}

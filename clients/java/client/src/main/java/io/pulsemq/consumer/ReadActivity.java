package io.pulsemq.consumer;

import java.time.Duration;

/** Tracks whether the application is reading or absent. The fetcher's monitor guards it. */
final class ReadActivity {
  private final Fetcher fetcher;
  private final HandlerCalls calls;
  private long activeNanos = System.nanoTime();
  private boolean polling;

  /** Whether a {@link HandlerLoop} is running. */
  private boolean handling;

  /** How many calls that loop can run at a time. It is 0 once the loop starts no more calls. */
  private int slots;

  ReadActivity(Fetcher fetcher, HandlerCalls calls) {
    this.fetcher = fetcher;
    this.calls = calls;
  }

  void checkNoReader() {
    if (handling) {
      throw new IllegalStateException(
          "a handler loop is running on this consumer: to use more threads, set its concurrency");
    }
    if (polling) {
      throw new IllegalStateException(
          "another thread is already polling this consumer: use one consumer per thread");
    }
  }

  void beginPoll() {
    polling = true;
  }

  void endPoll() {
    polling = false;
    touch();
  }

  void beginLoop(int concurrency) {
    handling = true;
    slots = concurrency;
  }

  void stopLoop() {
    slots = 0;
  }

  void endLoop() {
    handling = false;
    touch();
  }

  long activeNanos() {
    return activeNanos;
  }

  void touch() {
    synchronized (fetcher) {
      activeNanos = System.nanoTime();
    }
  }

  boolean absentFor(Duration interval) {
    synchronized (fetcher) {
      if (handling) {
        long hung = calls.countLeftBehind();
        return calls.anyOverdue(interval) || hung > 0 && hung >= slots;
      }
      return !polling && System.nanoTime() - activeNanos > interval.toNanos();
    }
  }
}

package io.pulsemq.consumer;

import io.pulsemq.MqException;
import io.pulsemq.internal.Backoff;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.PollErrors;
import java.time.Duration;
import org.jspecify.annotations.Nullable;

/**
 * Keeps a loop from spinning if it catches {@code UNFINISHED} and reads again. From the second such
 * error in a row, the next read waits for the retry backoff. The fetcher's monitor guards it.
 */
final class UnfinishedBackoff {
  private final Backoff backoff = Backoff.retry();
  private boolean hasFailed;

  /** The wait that starts with the next read. */
  private @Nullable Duration pause;

  /** The end of a wait that has started. It can span several reads with short timeouts. */
  private @Nullable Deadline pauseEnd;

  void failed(MqException error) {
    pause = hasFailed ? backoff.next(error) : null;
    hasFailed = true;
  }

  /** Starts over, because the application has finished a partition's first open record. */
  void reset() {
    hasFailed = false;
    backoff.reset();
  }

  /** Waits until the backoff or the member has ended. Returns false if the deadline comes first. */
  boolean await(Fetcher fetcher, Deadline deadline, PollErrors errors) {
    if (pause != null) {
      pauseEnd = Deadline.after(pause);
      pause = null;
    }
    if (pauseEnd == null) {
      return true;
    }
    Deadline first = pauseEnd.nanoTime() - deadline.nanoTime() < 0 ? pauseEnd : deadline;
    if (!first.await(fetcher, errors::hasEnded) && !pauseEnd.passed()) {
      return false;
    }
    pauseEnd = null;
    return true;
  }
}

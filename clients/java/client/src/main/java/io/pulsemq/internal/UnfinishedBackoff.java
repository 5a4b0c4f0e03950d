package io.pulsemq.internal;

import io.pulsemq.MqException;
import org.jspecify.annotations.Nullable;

/**
 * Keeps a loop from spinning if it catches {@code UNFINISHED} and reads again. From the second such
 * error in a row, the next read waits for the retry backoff. The reader's monitor guards it.
 */
public final class UnfinishedBackoff {
  private final Backoff backoff = Backoff.retry();
  private boolean hasFailed;
  private @Nullable Deadline pause;

  /** Counts an error. */
  public void failed(MqException error) {
    if (hasFailed) {
      pause = Deadline.after(backoff.next(error));
    }
    hasFailed = true;
  }

  /** Starts over, because the application has finished a message. */
  public void reset() {
    if (hasFailed) {
      hasFailed = false;
      pause = null;
      backoff.reset();
    }
  }

  /**
   * Waits on the monitor until the backoff or the consumer has ended. Returns false if the read's
   * deadline comes first.
   */
  public boolean await(Object monitor, Deadline deadline, PollErrors errors) {
    Deadline end = pause;
    if (end == null) {
      return true;
    }
    return deadline.atMost(end.remaining()).await(monitor, errors::hasEnded) || end.passed();
  }
}

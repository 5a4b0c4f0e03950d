package io.pulsemq.spring.listener;

import java.time.Duration;
import java.util.concurrent.atomic.AtomicBoolean;

/** A delivery as its container sees it. The first outcome counts. */
abstract class OpenDelivery implements Delivery {
  private final AtomicBoolean decided = new AtomicBoolean();

  /** Whether it has no outcome yet, and is still this container's to process. */
  boolean isOpen() {
    return !decided.get();
  }

  /** True for the one caller that may give it an outcome. */
  final boolean claim() {
    return isOpen() && decided.compareAndSet(false, true);
  }

  abstract void acknowledge();

  /** Waits until the broker has the acknowledgement. */
  abstract void sync();

  abstract void retry(Duration delay, String reason);

  abstract void reject(String reason);

  /** Rejects the message, or retries it and returns false if rejecting would skip it. */
  abstract boolean rejectUndecodable(String reason);

  /** Snoozes the job if it has no outcome yet. */
  void snooze(Duration delay) {
    throw new IllegalStateException("only a queue listener can snooze: call nack instead");
  }

  /** Gives it back untouched. */
  abstract void release();
}

package io.pulsemq.producer;

import io.pulsemq.internal.Deadline;
import java.time.Duration;

/**
 * A shutdown hook that flushes a producer that was never closed. It leaves the producer open,
 * because the application's own hooks may still be sending.
 */
final class ExitFlush {
  private static final Duration TIMEOUT = Duration.ofSeconds(5);

  private final Thread hook;

  ExitFlush(SendBuffer buffer) {
    hook = new Thread(() -> flush(buffer), "pulsemq-exit");
  }

  private static void flush(SendBuffer buffer) {
    long failedBefore = buffer.failures();
    boolean flushed = Deadline.after(TIMEOUT).await(buffer, buffer.flushed());
    long lost = buffer.failures() - failedBefore + (flushed ? 0 : buffer.count());
    report(lost, "close the client before exiting");
  }

  private static void report(long lost, String detail) {
    if (lost > 0) {
      // Logging frameworks shut down in their own hooks, which run at the same time.
      System.err.println(
          "pulsemq: the JVM is exiting, and messages may not have been stored (count: "
              + lost
              + "); "
              + detail);
    }
  }

  void install() {
    try {
      Runtime.getRuntime().addShutdownHook(hook);
    } catch (IllegalStateException expected) {
      // The JVM is already exiting.
    }
  }

  /** Removes the hook. If the JVM is exiting, reports the sends that failed during the close. */
  void remove(long failed) {
    try {
      Runtime.getRuntime().removeShutdownHook(hook);
    } catch (IllegalStateException exiting) {
      report(failed, "their sends failed while the producer was closing");
    }
  }
}

package io.pulsemq.producer;

import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.JvmExit;
import java.util.function.Consumer;

/**
 * A shutdown hook that flushes a producer that was never closed. It leaves the producer open,
 * because the application's own hooks may still be sending. {@link JvmExit} repeats the flush for
 * those that close a consumer.
 */
final class ExitFlush {
  private final SendBuffer buffer;
  private final Consumer<Deadline> flush = this::flush;
  private final Thread hook =
      new Thread(() -> flush(Deadline.after(JvmExit.FLUSH_TIMEOUT)), "pulsemq-exit");

  /** The number of sends at the last report. Several closes don't wait for the same messages. */
  private long reported;

  ExitFlush(SendBuffer buffer) {
    this.buffer = buffer;
  }

  private void flush(Deadline deadline) {
    long accepted = buffer.accepted();
    if (isReported(accepted)) {
      return;
    }
    long failedBefore = buffer.failures();
    boolean flushed = deadline.await(buffer, buffer.flushed());
    long lost = buffer.failures() - failedBefore + (flushed ? 0 : buffer.count());
    // The lock keeps a hook from returning while another thread is still printing the report.
    synchronized (this) {
      if (lost > 0 && !isReported(accepted)) {
        reported = accepted;
        report(lost, "close the client before exiting");
      }
    }
  }

  private synchronized boolean isReported(long accepted) {
    return accepted <= reported;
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
    JvmExit.register(flush);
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
    JvmExit.unregister(flush);
  }
}

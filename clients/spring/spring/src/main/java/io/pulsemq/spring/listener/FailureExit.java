package io.pulsemq.spring.listener;

import io.pulsemq.MqException;
import io.pulsemq.internal.RejectedPassword;
import java.util.List;
import java.util.function.BooleanSupplier;

/**
 * Sets the exit code after a listener fails. Listener threads may be all that keeps the JVM alive,
 * and it would otherwise exit with 0, which tells a supervisor not to restart it. This thread does
 * nothing until {@code main} has returned and every other non-daemon thread has ended. After a
 * password was rotated it exits immediately, because only a restart can load the new one.
 */
final class FailureExit extends Thread {
  private final String listener;
  private final Throwable failure;
  private final BooleanSupplier resolved;

  /** The thread ends without exiting once {@code resolved} returns true. */
  FailureExit(String listener, Throwable failure, BooleanSupplier resolved) {
    super(listener + "-failed");
    this.listener = listener;
    this.failure = failure;
    this.resolved = resolved;
    setDaemon(false);
  }

  @Override
  public void run() {
    if (failure instanceof MqException known && RejectedPassword.isPermanent(known)) {
      exit("needs a new password");
      return;
    }
    // A list of threads can miss one that is just starting, so it takes two in a row.
    boolean wasLast = false;
    while (!resolved.getAsBoolean() && !isShuttingDown()) {
      List<Thread> others = otherNonDaemonThreads();
      // The launcher starts DestroyJavaVM when main returns. It only waits for the other threads.
      Thread blocker =
          others.stream()
              .filter(thread -> !thread.getName().equals("DestroyJavaVM"))
              .findAny()
              .orElse(null);
      boolean last = blocker == null && !others.isEmpty();
      if (last && wasLast) {
        exit("failed and nothing else is running");
      }
      wasLast = last;
      try {
        do {
          Thread.sleep(MqListenerContainer.POLL_TIMEOUT);
        } while (blocker != null && blocker.isAlive() && !resolved.getAsBoolean());
      } catch (InterruptedException e) {
        return;
      }
    }
  }

  private void exit(String reason) {
    if (!resolved.getAsBoolean() && !isShuttingDown()) {
      MqListenerContainer.LOG.error(
          "listener '" + listener + "' " + reason + ": exiting with code 1");
      System.exit(1);
    }
  }

  private static List<Thread> otherNonDaemonThreads() {
    return Thread.getAllStackTraces().keySet().stream()
        .filter(thread -> !thread.isDaemon() && !(thread instanceof FailureExit))
        .toList();
  }

  /**
   * The JVM rejects changes to its hooks once a signal or {@code System.exit} has begun a shutdown.
   */
  private static boolean isShuttingDown() {
    try {
      Runtime.getRuntime().removeShutdownHook(Thread.currentThread());
      return false;
    } catch (IllegalStateException e) {
      return true;
    }
  }
}

package io.pulsemq.spring.listener;

import java.util.Optional;
import java.util.function.BooleanSupplier;

/**
 * Sets the exit code after a listener fails. Listener threads may be all that keeps the JVM alive,
 * and it would otherwise exit with 0, which tells a supervisor not to restart it. This thread does
 * nothing while any other non-daemon thread is running, such as a web server's.
 */
final class FailureExit extends Thread {
  private final String listener;
  private final BooleanSupplier resolved;

  /** The thread ends without exiting once {@code resolved} returns true. */
  FailureExit(String listener, BooleanSupplier resolved) {
    super(listener + "-failed");
    this.listener = listener;
    this.resolved = resolved;
    setDaemon(false);
  }

  @Override
  public void run() {
    try {
      for (Optional<Thread> other = other(); other.isPresent(); other = other()) {
        while (other.get().isAlive()) {
          if (resolved.getAsBoolean()) {
            return;
          }
          other.get().join(MqListenerContainer.POLL_TIMEOUT.toMillis());
        }
      }
    } catch (InterruptedException e) {
      return;
    }
    if (!resolved.getAsBoolean()) {
      MqListenerContainer.LOG.error(
          "listener '" + listener + "' failed and nothing else is running: exiting with code 1");
      System.exit(1);
    }
  }

  /** Finds a thread that keeps the JVM alive. DestroyJavaVM only waits for the others. */
  private static Optional<Thread> other() {
    return Thread.getAllStackTraces().keySet().stream()
        .filter(thread -> !thread.isDaemon() && !(thread instanceof FailureExit))
        .filter(thread -> !thread.getName().equals("DestroyJavaVM"))
        .findAny();
  }
}

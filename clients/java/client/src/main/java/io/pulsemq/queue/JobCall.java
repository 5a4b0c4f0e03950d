package io.pulsemq.queue;

import java.util.List;
import java.util.concurrent.TimeoutException;
import org.jspecify.annotations.Nullable;

/**
 * One call of a job's handler, which the handle timeout can interrupt. For internal use by workers
 * and listener containers.
 */
public final class JobCall {
  private final Thread thread = Thread.currentThread();
  private boolean ended;
  private boolean interrupted;

  /** The application's code. */
  public interface Body<T extends @Nullable Object, E extends Throwable> {
    /** Handles the jobs. */
    T run() throws E;
  }

  private JobCall() {}

  /**
   * Runs the body on this thread. An interrupt by the handle timeout never outlives this method.
   *
   * @throws TimeoutException if the handle timeout interrupted the body, even if the body then
   *     returned, because a handler may catch the interrupt and leave its work undone
   */
  public static <T extends @Nullable Object, E extends Throwable> T run(
      List<QueueMessage> jobs, Body<T, E> body) throws E, TimeoutException {
    var call = new JobCall();
    for (QueueMessage job : jobs) {
      job.call = call;
      // The jobs of a failed batch are called again, one at a time, and may hang again.
      if (job.timedOut) {
        job.inbox.restartHandleTimeout(job);
      }
    }
    T result;
    try {
      result = body.run();
    } catch (Throwable e) {
      if (call.end() && e instanceof Exception) {
        throw timeout(e);
      }
      throw e;
    }
    if (call.end()) {
      throw timeout(null);
    }
    return result;
  }

  private static TimeoutException timeout(@Nullable Throwable cause) {
    var timeout = new TimeoutException("the handler outlasted the handleTimeout");
    timeout.initCause(cause);
    return timeout;
  }

  /** Returns false if the call has ended or was already interrupted. */
  synchronized boolean interrupt() {
    if (ended || interrupted) {
      return false;
    }
    interrupted = true;
    thread.interrupt();
    return true;
  }

  synchronized boolean hasEnded() {
    return ended;
  }

  /** Returns whether the call was interrupted, and clears that interrupt. */
  private synchronized boolean end() {
    ended = true;
    if (interrupted) {
      Thread.interrupted();
    }
    return interrupted;
  }
}

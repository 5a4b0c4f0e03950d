package io.pulsemq.queue;

/** Lets tests in other packages wait for the handle timeout, which the application can't see. */
public final class Overdue {
  private Overdue() {}

  /** Returns whether the worker has stopped extending a job's lease. */
  public static boolean is(QueueMessage job) {
    return job.timedOut;
  }
}

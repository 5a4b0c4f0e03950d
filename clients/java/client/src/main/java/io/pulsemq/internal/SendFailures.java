package io.pulsemq.internal;

import io.pulsemq.MqException;
import io.pulsemq.producer.FlushException;
import org.jspecify.annotations.Nullable;

/**
 * Counts a client's failed sends whose errors the application has not received. Each is reported
 * once, by its producer or by the client. This object's monitor also guards its tallies.
 */
public final class SendFailures {
  private final Tally all = new Tally();

  /** The failures of one producer between two reports. Call its methods under the monitor. */
  public final class Tally {
    private long count;
    private @Nullable MqException first;
    private boolean reported;

    /** Returns the object whose monitor guards this tally. */
    public SendFailures lock() {
      return SendFailures.this;
    }

    /** Counts a failed send. */
    public void add(MqException failure) {
      increment(failure);
      all.increment(failure);
    }

    private void increment(MqException failure) {
      if (count++ == 0) {
        first = failure;
      }
    }

    /** Takes back a failure whose error the application has now received. */
    public void remove() {
      if (!reported) {
        count--;
        all.count--;
      }
    }

    /** Ends the tally, and returns its error if there is something to report. */
    public @Nullable FlushException report() {
      FlushException error = reported || all.reported ? null : toError();
      reported = true;
      all.count -= count;
      return error;
    }

    private @Nullable FlushException toError() {
      return count == 0 || first == null ? null : new FlushException(count, first);
    }
  }

  /** Starts a producer's tally. */
  public Tally newTally() {
    return new Tally();
  }

  /** Throws the failures that no producer has reported. Only the first call can throw. */
  synchronized void reportAtClose() {
    FlushException error = all.reported ? null : all.toError();
    all.reported = true;
    if (error != null) {
      throw error;
    }
  }
}

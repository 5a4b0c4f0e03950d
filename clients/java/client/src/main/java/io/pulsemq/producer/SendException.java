package io.pulsemq.producer;

import io.pulsemq.MqException;
import io.pulsemq.internal.SendFailures;
import org.jspecify.annotations.Nullable;

/** An exception that reports that the broker did not acknowledge a message. */
public final class SendException extends MqException {
  private static final long serialVersionUID = 1;

  private final int attempts;
  private final boolean maybeStored;

  /** The tally that counts this failure. A send's future has no field for it, to stay small. */
  transient volatile SendFailures.@Nullable Tally tally;

  SendException(String destination, MqException failure, int attempts, boolean maybeStored) {
    super(
        "the message for "
            + destination
            + (maybeStored ? " may have been stored" : " was not stored")
            + " (attempts: "
            + attempts
            + ")",
        failure);
    this.attempts = attempts;
    this.maybeStored = maybeStored;
  }

  /** Returns how many times the message was sent. */
  public int attempts() {
    return attempts;
  }

  /**
   * Returns whether the message may have been stored. If so, sending it again can create a
   * duplicate.
   */
  public boolean maybeStored() {
    return maybeStored;
  }
}

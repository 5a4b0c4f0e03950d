package io.pulsemq.producer;

import io.pulsemq.MqException;

/** A record was not acknowledged. */
public final class SendException extends MqException {
  private static final long serialVersionUID = 1;

  private final int attempts;
  private final boolean maybeStored;

  SendException(String destination, MqException failure, int attempts, boolean maybeStored) {
    super(
        "a record for "
            + destination
            + (maybeStored ? " may be stored" : " is not stored")
            + " (sent "
            + attempts
            + " times)",
        failure);
    this.attempts = attempts;
    this.maybeStored = maybeStored;
  }

  /** How often it was sent. */
  public int attempts() {
    return attempts;
  }

  /** Whether an attempt may have stored it, so that sending it anew could store it twice. */
  public boolean maybeStored() {
    return maybeStored;
  }
}

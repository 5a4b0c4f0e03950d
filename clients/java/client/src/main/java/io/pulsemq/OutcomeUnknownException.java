package io.pulsemq;

/**
 * An exception that reports that a transaction may or may not have committed. The transaction is
 * still atomic. The usual cause is an interrupt or a closed client.
 */
public final class OutcomeUnknownException extends MqException {
  private static final long serialVersionUID = 1;

  /** Creates an exception with the error that ended the wait for the outcome. */
  public OutcomeUnknownException(MqException cause) {
    super(cause.kind(), "the transaction may or may not have committed", cause);
  }

  @Override
  public boolean retriable() {
    return false;
  }
}

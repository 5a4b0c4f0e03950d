package io.pulsemq;

import io.pulsemq.protocol.Code;

/**
 * An exception that reports that nothing in a transaction took effect. The cause gives the reason,
 * such as an {@link MqException} with the code {@code LEASE_LOST}.
 */
public final class TransactionAbortedException extends MqException {
  private static final long serialVersionUID = 1;

  /** Creates an exception with the reason for the abort. */
  public TransactionAbortedException(Throwable cause) {
    super(Code.TRANSACTION_ABORTED, "the transaction was aborted: " + cause.getMessage());
    initCause(cause);
  }
}

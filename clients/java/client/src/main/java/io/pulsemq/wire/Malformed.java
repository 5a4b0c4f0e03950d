package io.pulsemq.wire;

/** An exception that reports data that violates the protocol. */
public final class Malformed extends RuntimeException {
  private static final long serialVersionUID = 1;

  /** Creates an exception whose message describes the invalid field. */
  public Malformed(String message) {
    super(message);
  }
}

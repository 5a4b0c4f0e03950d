package io.pulsemq.reply;

/** An error that a responder returned instead of a value. The message is the responder's text. */
public class ReplyException extends RuntimeException {
  private static final long serialVersionUID = 1;

  /** Creates an exception with the responder's text. */
  public ReplyException(String message) {
    super(message);
  }
}

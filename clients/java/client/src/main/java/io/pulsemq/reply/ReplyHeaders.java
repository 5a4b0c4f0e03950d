package io.pulsemq.reply;

/** The names of the headers that link a reply to its request. */
final class ReplyHeaders {
  static final String TOPIC = "reply-to";
  static final String PARTITION = "reply-partition";
  static final String CORRELATION_ID = "correlation-id";
  static final String ERROR = "reply-error";

  private ReplyHeaders() {}
}

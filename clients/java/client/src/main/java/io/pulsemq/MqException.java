package io.pulsemq;

import io.pulsemq.internal.RejectedPassword;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Failure;
import java.util.Arrays;
import java.util.Map;
import java.util.stream.Collectors;
import org.jspecify.annotations.Nullable;

/**
 * The base class of the client's exceptions. Invalid arguments and API misuse throw the standard
 * Java exceptions instead.
 */
public class MqException extends RuntimeException {
  private static final long serialVersionUID = 1;

  /** The category of an error. */
  public enum Kind {
    /**
     * The broker rejected the request, or the client knows that it would. The error code gives the
     * reason.
     */
    REFUSED,
    /** No broker was reachable, or the connection was lost before the response arrived. */
    CONNECTION,
    /** The TLS handshake failed, or the broker's identity could not be verified. */
    SECURITY,
    /** The operation timed out. The cause is the last error, if there was one. */
    TIMEOUT,
    /** The producer's buffer is full. */
    BUFFER_FULL,
    /** The client, producer or consumer is closed. */
    CLOSED,
    /** The application moved on without acking a message or job, which will be redelivered. */
    UNFINISHED,
    /** The thread was interrupted. Its interrupt flag has been restored. */
    INTERRUPTED,
    /** The client received data that violates the protocol. */
    PROTOCOL,
    /** One of the application's callbacks threw an exception, which is the cause. */
    CALLBACK
  }

  private static final Map<Integer, Code> CODES =
      Arrays.stream(Code.values()).collect(Collectors.toMap(code -> code.number, code -> code));

  private final Kind kind;
  private final transient Failure details;

  /** Whether this error or the one that it copies is permanent, although its code is temporary. */
  private boolean permanent = this instanceof RejectedPassword.Permanent;

  /** Creates an exception for an error that did not come from a broker. */
  public MqException(Kind kind, String message) {
    super(message);
    this.kind = kind;
    this.details = failure(Code.NONE, message);
  }

  /** Creates an exception with a cause, for an error that did not come from a broker. */
  public MqException(Kind kind, String message, @Nullable Throwable cause) {
    super(describe(message, cause), cause);
    this.kind = kind;
    this.details = failure(Code.NONE, message);
  }

  /** Creates an exception for a broker's error response. */
  public MqException(Failure refusal) {
    super(describe(refusal));
    this.kind = Kind.REFUSED;
    this.details = refusal;
  }

  /** Creates an exception for a request that the client rejects on the broker's behalf. */
  public MqException(Code code, String text) {
    this(failure(code, text));
  }

  /** Creates a copy of {@code failure} with {@code context} appended to its message. */
  public MqException(String context, MqException failure) {
    super(describe(context, failure), failure.getCause());
    this.kind = failure.kind;
    this.details = failure.details;
    this.permanent = failure.permanent;
  }

  /** Returns the category of this error. */
  public Kind kind() {
    return kind;
  }

  /**
   * Returns the broker's error code. It is {@code NONE} if the kind is not {@code REFUSED}, or if
   * this client does not know the code.
   */
  public Code code() {
    return CODES.getOrDefault(details.code(), Code.NONE);
  }

  /** Returns the broker's full error response, including any limits and offsets. */
  public Failure details() {
    return details;
  }

  /** Returns whether retrying the same call may succeed. */
  public boolean retriable() {
    return switch (kind) {
      case CONNECTION, TIMEOUT, BUFFER_FULL -> true;
      default -> code().retriable;
    };
  }

  /**
   * Returns whether the cause can end without a change to the application, as a revoked permission
   * can. If a poll throws such an error, the consumer keeps trying, so you can poll again. A wrong
   * password is temporary until the broker has rejected it for 30 seconds.
   */
  public boolean temporary() {
    return !permanent && (retriable() || kind == Kind.SECURITY || code().temporary());
  }

  private static Failure failure(Code code, String text) {
    return new Failure(code.number, text);
  }

  /** Puts the innermost of the client's own errors first, followed by what it led to. */
  private static String describe(String message, @Nullable Throwable cause) {
    if (cause instanceof MqException) {
      return cause.getMessage() + "; " + message;
    }
    return cause == null ? message : message + ": " + cause;
  }

  private static String describe(Failure refusal) {
    Code code = CODES.get(refusal.code());
    if (code == null) {
      return "error " + refusal.code() + ": " + refusal.text();
    }
    return code + ": " + (refusal.text().isEmpty() ? code.text : refusal.text());
  }
}

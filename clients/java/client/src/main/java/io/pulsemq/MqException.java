package io.pulsemq;

import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Failure;
import java.util.Arrays;
import java.util.Map;
import java.util.stream.Collectors;
import org.jspecify.annotations.Nullable;

/** The root of everything that the client throws, apart from wrong arguments. */
public class MqException extends RuntimeException {
  private static final long serialVersionUID = 1;

  /** What went wrong. */
  public enum Kind {
    /** A broker refused, or would: {@link MqException#code()} says why. */
    REFUSED,
    /** No broker could be reached, or the connection ended before the answer. */
    CONNECTION,
    /** The TLS handshake failed, or the broker did not prove who it is. */
    SECURITY,
    /** The time ran out; the cause is the last failure, if there was one. */
    TIMEOUT,
    /** The producer's buffer has no room. */
    BUFFER_FULL,
    /** The client, producer or consumer is closed. */
    CLOSED,
    /** The thread was interrupted; its interrupt flag is set again. */
    INTERRUPTED,
    /** Bytes do not follow the protocol. */
    PROTOCOL
  }

  private static final Map<Integer, Code> CODES =
      Arrays.stream(Code.values()).collect(Collectors.toMap(code -> code.number, code -> code));

  private final Kind kind;
  private final transient Failure details;

  /** A failure that is not a broker's refusal. */
  public MqException(Kind kind, String message) {
    this(kind, message, null);
  }

  /** A failure that is not a broker's refusal, and what led to it. */
  public MqException(Kind kind, String message, @Nullable Throwable cause) {
    super(cause == null ? message : message + ": " + describe(cause), cause);
    this.kind = kind;
    this.details = failure(Code.NONE, message);
  }

  /** A broker's refusal. */
  public MqException(Failure refusal) {
    super(describe(refusal));
    this.kind = Kind.REFUSED;
    this.details = refusal;
  }

  /** A refusal that needs no broker to tell it. */
  public MqException(Code code, String text) {
    this(failure(code, text));
  }

  /** The same failure, with what was being done. */
  public MqException(String context, MqException failure) {
    super(context + ": " + failure.getMessage(), failure.getCause());
    this.kind = failure.kind;
    this.details = failure.details;
  }

  /** What went wrong. */
  public Kind kind() {
    return kind;
  }

  /** The refusal's code; NONE for other kinds, and for a code that is newer than this client. */
  public Code code() {
    return CODES.getOrDefault(details.code(), Code.NONE);
  }

  /** The refusal as the broker sent it: number, text, limits, offsets. */
  public Failure details() {
    return details;
  }

  /** Whether the same call may succeed later. */
  public boolean retriable() {
    return switch (kind) {
      case CONNECTION, TIMEOUT, BUFFER_FULL -> true;
      default -> code().retriable;
    };
  }

  private static Failure failure(Code code, String text) {
    return new Failure(code.number, text);
  }

  private static String describe(Throwable cause) {
    return cause instanceof MqException ? cause.getMessage() : cause.toString();
  }

  private static String describe(Failure refusal) {
    Code code = CODES.get(refusal.code());
    if (code == null) {
      return "error " + refusal.code() + ": " + refusal.text();
    }
    return code + ": " + (refusal.text().isEmpty() ? code.text : refusal.text());
  }
}

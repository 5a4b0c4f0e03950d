package io.pulsemq.serialization;

import org.jspecify.annotations.Nullable;

/** An exception that reports that a message's value cannot be read as the requested type. */
public class DeserializationException extends RuntimeException {
  private static final long serialVersionUID = 1;

  /** Creates an exception. The message is logged, so it should not quote the value. */
  public DeserializationException(String message, @Nullable Throwable cause) {
    super(message, cause);
  }

  static DeserializationException unsupportedType(Object type) {
    return new DeserializationException(
        "Jackson cannot construct " + type + ": check its constructors and annotations", null);
  }

  /** Omits Jackson's exception, whose text quotes the value. */
  static DeserializationException badJson(
      Exception failure, boolean malformed, String path, String location) {
    return new DeserializationException(
        (malformed ? "it is not valid JSON" : "the JSON does not match the type")
            + (path.isEmpty() ? "" : " in " + path)
            + (location.isEmpty() ? "" : " at " + location)
            + " ("
            + failure.getClass().getSimpleName()
            + ")",
        null);
  }
}

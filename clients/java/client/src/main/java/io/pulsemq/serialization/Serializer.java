package io.pulsemq.serialization;

import java.lang.reflect.Type;
import org.jspecify.annotations.Nullable;

/**
 * Converts objects to message values and back. Implementations must be thread-safe. The client
 * never passes a string, a byte array or null to a serializer.
 */
public interface Serializer {
  /** Returns the message value for an object. */
  byte[] serialize(Object value);

  /**
   * Reads a message value as the given type. The text of an exception is logged, so it should not
   * quote the value.
   */
  @Nullable Object deserialize(byte[] data, Type type);

  /**
   * Returns the default serializer, which uses Jackson 3 or Jackson 2 from the class path. It
   * ignores unknown fields and reads a missing primitive as 0, so payload types can change over
   * time. Without Jackson, its methods throw {@link IllegalStateException}.
   */
  static Serializer json() {
    return DefaultJson.INSTANCE;
  }
}

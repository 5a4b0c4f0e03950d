package io.pulsemq.spring.convert;

import io.pulsemq.consumer.ConsumerRecord;
import java.lang.reflect.Type;
import org.jspecify.annotations.Nullable;

/** Converts between payloads and message values. It is never called for a null value. */
public interface MqMessageConverter {
  /** Serializes a payload. */
  byte[] toBytes(Object payload);

  /**
   * Deserializes a message's value to the listener's type. Any exception is treated as a conversion
   * failure, which is not retried by default.
   */
  @Nullable Object fromRecord(ConsumerRecord record, Type type);

  /**
   * Returns whether the responders on a topic use this format, so that Spring Boot's {@code
   * Requester} must use it too. Override it for responders in other applications. A request that
   * matches one of this application's own {@code @SendTo} listeners is always converted.
   */
  default boolean convertsRequestsTo(String topic) {
    return false;
  }
}

package io.pulsemq.spring.convert;

import io.pulsemq.consumer.ConsumerRecord;
import java.lang.reflect.Type;
import org.jspecify.annotations.Nullable;

/** Turns payloads into the values of records and back. Null values do not get here. */
public interface MqMessageConverter {
  /** The value to send. */
  byte[] toBytes(Object payload);

  /** The payload as the listener's type. Whatever it throws makes the record undecodable. */
  @Nullable Object fromRecord(ConsumerRecord record, Type type);
}

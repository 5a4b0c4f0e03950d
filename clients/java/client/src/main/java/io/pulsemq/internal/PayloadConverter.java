package io.pulsemq.internal;

import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.serialization.Serializer;
import org.jspecify.annotations.Nullable;

/** A framework's serializer, which has its own format for transactions and requesters. */
public interface PayloadConverter extends Serializer {
  /** Returns the message value for an object or a string that is being sent. */
  byte[] convert(Object payload);

  /** Reads a reply whose value is not null. */
  @Nullable Object read(ConsumerRecord reply, Class<?> type);
}

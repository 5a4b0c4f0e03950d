package io.pulsemq.internal;

import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.serialization.Serializer;
import java.lang.reflect.Type;
import org.jspecify.annotations.Nullable;

/** A framework's serializer, which also converts strings and can read a message's headers. */
public interface PayloadConverter extends Serializer {
  /** Reads the value of a message, which is not null. */
  @Nullable Object fromRecord(ConsumerRecord record, Type type);
}

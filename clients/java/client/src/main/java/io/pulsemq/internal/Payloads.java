package io.pulsemq.internal;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.serialization.DeserializationException;
import io.pulsemq.serialization.Serializer;
import java.lang.invoke.MethodType;
import java.nio.ByteBuffer;
import org.jspecify.annotations.Nullable;

/**
 * Passes bytes and strings through, and gives every other type to the serializer. A {@link
 * PayloadConverter} gets strings too.
 */
public record Payloads(Serializer serializer) {
  /** Returns the message value for a payload. */
  public byte @Nullable [] encode(@Nullable Object payload) {
    if (payload == null || payload instanceof byte[]) {
      return (byte[]) payload;
    }
    if (payload instanceof CharSequence text) {
      return serializer instanceof PayloadConverter
          ? serializer.serialize(text.toString())
          : text.toString().getBytes(UTF_8);
    }
    if (payload instanceof ByteBuffer buffer) {
      byte[] bytes = new byte[buffer.remaining()];
      buffer.duplicate().get(bytes);
      return bytes;
    }
    if (payload instanceof ProducerRecord || payload instanceof ConsumerRecord) {
      throw new IllegalArgumentException(
          "a "
              + payload.getClass().getSimpleName()
              + " cannot be a payload: pass its value, or call send(ProducerRecord)");
    }
    return serializer.serialize(payload);
  }

  /** Reads a message's value, which must not be null. */
  public <T> T decode(ConsumerRecord record, Class<T> type) {
    Object payload;
    try {
      if (record.value() == null || type == byte[].class) {
        payload = record.value();
      } else if (serializer instanceof PayloadConverter converter) {
        payload = converter.fromRecord(record, type);
      } else if (type == String.class) {
        payload = record.text();
      } else {
        payload = serializer.deserialize(record.value(), type);
      }
    } catch (RuntimeException e) {
      throw new DeserializationException(cannotRead(record, type) + e.getMessage(), e);
    }
    if (payload == null) {
      throw new DeserializationException(cannotRead(record, type) + "the value is null", null);
    }
    return boxed(type).cast(payload);
  }

  private static String cannotRead(ConsumerRecord record, Class<?> type) {
    return "cannot read the value of " + record + " as " + type.getName() + ": ";
  }

  @SuppressWarnings("unchecked") // The type of int.class is Class<Integer>.
  private static <T> Class<T> boxed(Class<T> type) {
    return type.isPrimitive() ? (Class<T>) MethodType.methodType(type).wrap().returnType() : type;
  }
}

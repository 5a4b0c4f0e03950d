package io.pulsemq.internal;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.serialization.DeserializationException;
import io.pulsemq.serialization.Serializer;
import java.lang.invoke.MethodType;
import java.nio.ByteBuffer;
import java.util.function.BiFunction;
import java.util.function.Function;
import org.jspecify.annotations.Nullable;

/** Passes bytes and strings through, and gives every other type to the serializer. */
public record Payloads(Serializer serializer) {
  /** Returns the message value for a payload. */
  public byte @Nullable [] encode(@Nullable Object payload) {
    return encodeWith(serializer::serialize, payload);
  }

  /** Works like {@link #encode}, but a {@link PayloadConverter} gets objects and strings. */
  public byte @Nullable [] encodeWithConverter(@Nullable Object payload) {
    if (!(serializer instanceof PayloadConverter converter)) {
      return encode(payload);
    }
    return payload instanceof CharSequence text
        ? converter.convert(text.toString())
        : encodeWith(converter::convert, payload);
  }

  private static byte @Nullable [] encodeWith(
      Function<Object, byte[]> encoder, @Nullable Object payload) {
    if (payload == null || payload instanceof byte[]) {
      return (byte[]) payload;
    }
    if (payload instanceof CharSequence text) {
      return text.toString().getBytes(UTF_8);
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
    return encoder.apply(payload);
  }

  /** Reads a message's value, which must not be null. */
  public <T> T decode(ConsumerRecord record, Class<T> type) {
    return decodeWith(this::deserialize, record, type);
  }

  /** Works like {@link #decode}, but a {@link PayloadConverter} reads objects and strings. */
  public <T> T decodeWithConverter(ConsumerRecord record, Class<T> type) {
    return serializer instanceof PayloadConverter converter
        ? decodeWith(converter::read, record, type)
        : decode(record, type);
  }

  private @Nullable Object deserialize(ConsumerRecord record, Class<?> type) {
    return type == String.class ? record.text() : serializer.deserialize(record.value(), type);
  }

  private static <T> T decodeWith(
      BiFunction<ConsumerRecord, Class<?>, @Nullable Object> decoder,
      ConsumerRecord record,
      Class<T> type) {
    Object payload;
    try {
      boolean raw = record.value() == null || type == byte[].class;
      payload = raw ? record.value() : decoder.apply(record, type);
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

package io.pulsemq.spring.boot;

import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.internal.PayloadConverter;
import io.pulsemq.serialization.Serializer;
import io.pulsemq.spring.convert.MqMessageConverter;
import io.pulsemq.spring.convert.SerializerMqMessageConverter;
import java.lang.reflect.Type;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/**
 * Makes transactions and requesters use the converter bean. The client's other typed methods only
 * share its serializer, because their stored messages were not written by a custom converter.
 */
final class ConverterSerializer implements PayloadConverter {
  static final SerializerMqMessageConverter PLAIN_JSON =
      new SerializerMqMessageConverter(Serializer.json());

  private final Supplier<MqMessageConverter> converter;

  ConverterSerializer(Supplier<MqMessageConverter> converter) {
    this.converter = converter;
  }

  @Override
  public byte[] convert(Object payload) {
    return converter.get().toBytes(payload);
  }

  @Override
  public @Nullable Object read(ConsumerRecord reply, Class<?> type) {
    return converter.get().fromRecord(reply, type);
  }

  @Override
  public byte[] serialize(Object value) {
    return serializer().serialize(value);
  }

  @Override
  public @Nullable Object deserialize(byte[] data, Type type) {
    return serializer().deserialize(data, type);
  }

  private Serializer serializer() {
    return (converter.get() instanceof SerializerMqMessageConverter own ? own : PLAIN_JSON)
        .getSerializer();
  }
}

package io.pulsemq.spring.boot;

import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.internal.PayloadConverter;
import io.pulsemq.serialization.Serializer;
import io.pulsemq.spring.convert.MqMessageConverter;
import io.pulsemq.spring.convert.SerializerMqMessageConverter;
import java.lang.reflect.Type;
import java.util.function.Function;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/** Makes transactions, requesters and the client's other typed methods use the converter bean. */
final class ConverterSerializer implements PayloadConverter {
  static final MqMessageConverter PLAIN_JSON = new SerializerMqMessageConverter(Serializer.json());

  private final Supplier<MqMessageConverter> converter;
  private final ThreadLocal<Boolean> converting = ThreadLocal.withInitial(() -> false);

  ConverterSerializer(Supplier<MqMessageConverter> converter) {
    this.converter = converter;
  }

  @Override
  public byte[] serialize(Object value) {
    return convert(with -> with.toBytes(value));
  }

  @Override
  public @Nullable Object fromRecord(ConsumerRecord record, Type type) {
    return convert(with -> with.fromRecord(record, type));
  }

  @Override
  public @Nullable Object deserialize(byte[] data, Type type) {
    throw new UnsupportedOperationException("a converter needs the whole message: call fromRecord");
  }

  /** A converter that delegates to the client gets plain JSON instead of endless recursion. */
  private <T extends @Nullable Object> T convert(Function<MqMessageConverter, T> step) {
    if (converting.get()) {
      return step.apply(PLAIN_JSON);
    }
    converting.set(true);
    try {
      return step.apply(converter.get());
    } finally {
      converting.set(false);
    }
  }
}

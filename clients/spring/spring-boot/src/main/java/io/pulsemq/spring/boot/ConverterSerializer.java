package io.pulsemq.spring.boot;

import io.pulsemq.serialization.Serializer;
import io.pulsemq.spring.convert.MqMessageConverter;
import io.pulsemq.spring.convert.SerializerMqMessageConverter;
import java.lang.reflect.Type;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.util.function.SingletonSupplier;

/**
 * Gives the client's own typed methods the same JSON settings as the template. The converter is
 * looked up on first use, because it may depend on the client.
 */
final class ConverterSerializer implements Serializer {
  private final Supplier<Serializer> serializer;

  ConverterSerializer(ObjectProvider<MqMessageConverter> converters) {
    serializer =
        SingletonSupplier.of(
            () ->
                converters.getIfUnique() instanceof SerializerMqMessageConverter converter
                    ? converter.getSerializer()
                    : Serializer.json());
  }

  @Override
  public byte[] serialize(Object value) {
    return serializer.get().serialize(value);
  }

  @Override
  public @Nullable Object deserialize(byte[] data, Type type) {
    return serializer.get().deserialize(data, type);
  }
}

package io.pulsemq.spring.convert;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.serialization.DeserializationException;
import io.pulsemq.serialization.Serializer;
import java.lang.reflect.Type;
import org.jspecify.annotations.Nullable;
import org.springframework.messaging.converter.MessageConversionException;

/**
 * A converter that passes byte arrays through, encodes strings as UTF-8, and gives everything else
 * to a serializer. The listener's parameter determines the type to decode; a message never names a
 * class.
 */
public class SerializerMqMessageConverter implements MqMessageConverter {
  private final Serializer serializer;

  /** Creates a converter that uses the given serializer. */
  public SerializerMqMessageConverter(Serializer serializer) {
    this.serializer = serializer;
  }

  /** Returns the serializer. */
  public Serializer getSerializer() {
    return serializer;
  }

  @Override
  public byte[] toBytes(Object payload) {
    if (payload instanceof byte[] bytes) {
      return bytes;
    }
    return payload instanceof String text ? text.getBytes(UTF_8) : serializer.serialize(payload);
  }

  @Override
  public @Nullable Object fromRecord(ConsumerRecord record, Type type) {
    if (type == byte[].class) {
      return record.value();
    }
    if (type == String.class) {
      return record.text();
    }
    try {
      return serializer.deserialize(record.value(), type);
    } catch (DeserializationException e) {
      throw new MessageConversionException(e.getMessage(), e.getCause());
    }
  }
}

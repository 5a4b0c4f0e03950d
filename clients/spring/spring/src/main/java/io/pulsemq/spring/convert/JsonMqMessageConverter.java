package io.pulsemq.spring.convert;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.pulsemq.consumer.ConsumerRecord;
import java.lang.reflect.Type;
import org.jspecify.annotations.Nullable;
import org.springframework.messaging.converter.MessageConversionException;
import tools.jackson.core.JacksonException;
import tools.jackson.core.exc.StreamReadException;
import tools.jackson.databind.exc.InvalidDefinitionException;
import tools.jackson.databind.json.JsonMapper;

/**
 * A converter that passes byte arrays through, encodes strings as UTF-8, and encodes everything
 * else as JSON. The listener's parameter determines the type to decode; a message never names a
 * class.
 */
public class JsonMqMessageConverter implements MqMessageConverter {
  private final JsonMapper mapper;

  /** Creates a converter that uses the given mapper. */
  public JsonMqMessageConverter(JsonMapper mapper) {
    this.mapper = mapper;
  }

  @Override
  public byte[] toBytes(Object payload) {
    if (payload instanceof byte[] bytes) {
      return bytes;
    }
    return payload instanceof String text
        ? text.getBytes(UTF_8)
        : mapper.writeValueAsBytes(payload);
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
      return mapper.readValue(record.value(), mapper.constructType(type));
    } catch (InvalidDefinitionException e) {
      throw new MessageConversionException(
          "Jackson cannot construct " + e.getType() + ": check its constructors and annotations");
    } catch (JacksonException e) {
      // Jackson's own text quotes the payload, which must not get into logs.
      String fault =
          e instanceof StreamReadException
              ? "it is not valid JSON"
              : "the JSON does not match the type";
      String path = e.getPath().isEmpty() ? "" : " in " + e.getPathReference();
      String place = e.getLocation() == null ? "" : " at " + e.getLocation().offsetDescription();
      throw new MessageConversionException(
          fault + path + place + " (" + e.getClass().getSimpleName() + ")");
    }
  }
}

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
 * Bytes as they are, strings as UTF-8, and everything else as JSON. The type to read is the
 * listener's: a record never names a class.
 */
public class JsonMqMessageConverter implements MqMessageConverter {
  private final JsonMapper mapper;

  /** Takes the application's mapper. */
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
          "Jackson cannot make a "
              + e.getType()
              + ": check that it has a constructor or creator to use, and its annotations");
    } catch (JacksonException e) {
      // Jackson's own text quotes the payload, which must not get into logs.
      String fault =
          e instanceof StreamReadException ? "it is not valid JSON" : "its JSON does not fit";
      String path = e.getPath().isEmpty() ? "" : " in " + e.getPathReference();
      String place = e.getLocation() == null ? "" : " at " + e.getLocation().offsetDescription();
      throw new MessageConversionException(
          fault + path + place + " (" + e.getClass().getSimpleName() + ")");
    }
  }
}

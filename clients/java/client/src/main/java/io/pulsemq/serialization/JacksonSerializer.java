package io.pulsemq.serialization;

import java.lang.reflect.Type;
import org.jspecify.annotations.Nullable;
import tools.jackson.core.JacksonException;
import tools.jackson.core.exc.StreamReadException;
import tools.jackson.databind.DeserializationFeature;
import tools.jackson.databind.exc.InvalidDefinitionException;
import tools.jackson.databind.json.JsonMapper;

/** A JSON serializer that uses Jackson 3. */
public final class JacksonSerializer implements Serializer {
  private final JsonMapper mapper;

  /** Creates a serializer with the settings of {@link Serializer#json}. */
  public JacksonSerializer() {
    this(JsonMapper.builder().disable(DeserializationFeature.FAIL_ON_NULL_FOR_PRIMITIVES).build());
  }

  /** Creates a serializer that uses your mapper. */
  public JacksonSerializer(JsonMapper mapper) {
    this.mapper = mapper;
  }

  @Override
  public byte[] serialize(Object value) {
    Type type = ElementTypes.of(value);
    return type == null
        ? mapper.writeValueAsBytes(value)
        : mapper.writerFor(mapper.constructType(type)).writeValueAsBytes(value);
  }

  @Override
  public @Nullable Object deserialize(byte[] data, Type type) {
    try {
      return mapper.readValue(data, mapper.constructType(type));
    } catch (InvalidDefinitionException e) {
      throw DeserializationException.unsupportedType(e.getType());
    } catch (JacksonException e) {
      throw DeserializationException.badJson(
          e,
          e instanceof StreamReadException,
          e.getPathReference(),
          e.getLocation() == null ? "" : e.getLocation().offsetDescription());
    }
  }
}

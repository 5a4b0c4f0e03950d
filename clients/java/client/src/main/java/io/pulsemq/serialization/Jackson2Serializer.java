package io.pulsemq.serialization;

import com.fasterxml.jackson.core.JsonProcessingException;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.JsonMappingException;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.SerializationFeature;
import com.fasterxml.jackson.databind.exc.InvalidDefinitionException;
import java.io.IOException;
import java.lang.reflect.Type;
import org.jspecify.annotations.Nullable;

/** A JSON serializer that uses Jackson 2. */
public final class Jackson2Serializer implements Serializer {
  private final ObjectMapper mapper;

  /**
   * Creates a serializer with the settings of {@link Serializer#json} and the Jackson modules on
   * the class path.
   */
  public Jackson2Serializer() {
    this(
        new ObjectMapper()
            .findAndRegisterModules()
            .enable(DeserializationFeature.FAIL_ON_TRAILING_TOKENS)
            .disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES)
            .disable(SerializationFeature.WRITE_DATES_AS_TIMESTAMPS)
            .disable(SerializationFeature.WRITE_DURATIONS_AS_TIMESTAMPS));
  }

  /** Creates a serializer that uses your mapper. */
  public Jackson2Serializer(ObjectMapper mapper) {
    this.mapper = mapper;
  }

  @Override
  public byte[] serialize(Object value) {
    try {
      Type type = ElementTypes.of(value);
      return type == null
          ? mapper.writeValueAsBytes(value)
          : mapper.writerFor(mapper.constructType(type)).writeValueAsBytes(value);
    } catch (JsonProcessingException e) {
      throw new IllegalArgumentException(
          "cannot write " + value.getClass().getName() + " as JSON", e);
    }
  }

  @Override
  public @Nullable Object deserialize(byte[] data, Type type) {
    try {
      return mapper.readValue(data, mapper.constructType(type));
    } catch (InvalidDefinitionException e) {
      throw DeserializationException.unsupportedType(e.getType());
    } catch (IOException e) {
      String path = e instanceof JsonMappingException mapping ? mapping.getPathReference() : "";
      String location =
          e instanceof JsonProcessingException json && json.getLocation() != null
              ? json.getLocation().offsetDescription()
              : "";
      throw DeserializationException.badJson(
          e, !(e instanceof JsonMappingException), path, location);
    }
  }
}

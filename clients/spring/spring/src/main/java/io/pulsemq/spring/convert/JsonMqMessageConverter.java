package io.pulsemq.spring.convert;

import io.pulsemq.serialization.JacksonSerializer;
import tools.jackson.databind.json.JsonMapper;

/** A converter that encodes objects as JSON with Jackson 3. */
public class JsonMqMessageConverter extends SerializerMqMessageConverter {
  /** Creates a converter that uses the given mapper. */
  public JsonMqMessageConverter(JsonMapper mapper) {
    super(new JacksonSerializer(mapper));
  }
}

package io.pulsemq.spring.boot;

import com.fasterxml.jackson.databind.ObjectMapper;
import io.pulsemq.serialization.Jackson2Serializer;
import io.pulsemq.spring.convert.MqMessageConverter;
import io.pulsemq.spring.convert.SerializerMqMessageConverter;
import org.springframework.beans.factory.BeanFactory;

/** Creates the default converter for Spring Boot 3, which uses Jackson 2. */
final class Boot3Converter {
  private Boot3Converter() {}

  static MqMessageConverter of(BeanFactory beans) {
    ObjectMapper mapper = beans.getBeanProvider(ObjectMapper.class).getIfUnique();
    return new SerializerMqMessageConverter(
        mapper == null ? new Jackson2Serializer() : new Jackson2Serializer(mapper));
  }
}

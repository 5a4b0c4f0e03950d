package io.pulsemq.spring.boot;

import static tools.jackson.databind.DeserializationFeature.FAIL_ON_NULL_FOR_PRIMITIVES;

import org.springframework.beans.factory.BeanFactory;
import org.springframework.boot.jackson.autoconfigure.JsonMapperBuilderCustomizer;
import tools.jackson.databind.json.JsonMapper;

/**
 * Selects the mapper for payloads. Jackson 3 rejects a missing primitive by default, so adding a
 * field to a payload would fail every older message. That default is turned off here, unless the
 * application chose it or built its own mapper.
 */
final class PayloadMapper {
  private PayloadMapper() {}

  static JsonMapper of(BeanFactory beans) {
    JsonMapper mapper = beans.getBeanProvider(JsonMapper.class).getIfUnique();
    if (mapper == null) {
      return lenient(JsonMapper.shared());
    }
    return isBoots(beans, mapper) && !Customizers.requirePrimitives(beans)
        ? lenient(mapper)
        : mapper;
  }

  private static JsonMapper lenient(JsonMapper mapper) {
    return mapper.rebuild().disable(FAIL_ON_NULL_FOR_PRIMITIVES).build();
  }

  private static boolean isBoots(BeanFactory beans, JsonMapper mapper) {
    return beans.containsBean(
            "org.springframework.boot.jackson.autoconfigure.JacksonAutoConfiguration")
        && beans.containsBean("jsonMapperBuilder")
        && beans.containsBean("jacksonJsonMapper")
        && beans.getBean("jacksonJsonMapper") == mapper;
  }

  /** A separate class, because Spring Boot's Jackson module is optional. */
  private static final class Customizers {
    /** The {@code spring.jackson} properties are applied by a customizer too. */
    static boolean requirePrimitives(BeanFactory beans) {
      JsonMapper.Builder probe = JsonMapper.builder().disable(FAIL_ON_NULL_FOR_PRIMITIVES);
      beans
          .getBeanProvider(JsonMapperBuilderCustomizer.class)
          .orderedStream()
          .forEach(customizer -> customizer.customize(probe));
      return probe.isEnabled(FAIL_ON_NULL_FOR_PRIMITIVES);
    }
  }
}

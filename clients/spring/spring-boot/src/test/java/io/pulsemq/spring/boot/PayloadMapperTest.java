package io.pulsemq.spring.boot;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static tools.jackson.databind.DeserializationFeature.FAIL_ON_NULL_FOR_PRIMITIVES;

import java.util.List;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.jackson.autoconfigure.JacksonAutoConfiguration;
import org.springframework.boot.jackson.autoconfigure.JsonMapperBuilderCustomizer;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import tools.jackson.databind.exc.MismatchedInputException;
import tools.jackson.databind.json.JsonMapper;

class PayloadMapperTest {
  private final ApplicationContextRunner boot =
      new ApplicationContextRunner()
          .withConfiguration(AutoConfigurations.of(JacksonAutoConfiguration.class));

  record Order(String id, int count) {}

  private static Order readOldOrder(BeanFactory beans) {
    return PayloadMapper.of(beans).readValue("{\"id\":\"old\"}", Order.class);
  }

  @Test
  void aMissingPrimitiveIsZeroByDefault() {
    for (var runner : List.of(boot, new ApplicationContextRunner())) {
      runner.run(context -> assertThat(readOldOrder(context)).isEqualTo(new Order("old", 0)));
    }
  }

  @Test
  void theApplicationsSettingApplies() {
    JsonMapperBuilderCustomizer strict = builder -> builder.enable(FAIL_ON_NULL_FOR_PRIMITIVES);
    var runners =
        List.of(
            boot.withPropertyValues(
                "spring.jackson.deserialization.fail-on-null-for-primitives=true"),
            boot.withBean(JsonMapperBuilderCustomizer.class, () -> strict),
            boot.withBean(JsonMapper.class, JsonMapper::shared));
    for (var runner : runners) {
      runner.run(
          context ->
              assertThatThrownBy(() -> readOldOrder(context))
                  .isInstanceOf(MismatchedInputException.class));
    }
  }
}

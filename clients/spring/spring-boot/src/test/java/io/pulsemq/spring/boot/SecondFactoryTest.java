package io.pulsemq.spring.boot;

import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.MqClient;
import io.pulsemq.spring.MqHandler;
import io.pulsemq.spring.MqListener;
import io.pulsemq.spring.convert.MqMessageConverter;
import io.pulsemq.spring.listener.DefaultErrorHandler;
import io.pulsemq.spring.listener.MqErrorHandler;
import io.pulsemq.spring.listener.MqListenerContainerFactory;
import io.pulsemq.spring.listener.MqListenerRegistry;
import io.pulsemq.test.TestBroker;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.context.annotation.Bean;

class SecondFactoryTest {
  @AutoClose private static final TestBroker BROKER = TestBroker.start();

  record Order(String id) {}

  static class Factories {
    @Bean
    MqListenerContainerFactory second(
        MqListenerContainerFactoryConfigurer configurer,
        MqClient client,
        MqMessageConverter converter) {
      var factory = new MqListenerContainerFactory(client, converter);
      configurer.configure(factory);
      factory.getContainerProperties().setConcurrency(3);
      return factory;
    }
  }

  @MqListener(topic = "orders", id = "orders", containerFactory = "second")
  static class Orders {
    @MqHandler
    void on(Order order) {}
  }

  private final ApplicationContextRunner runner =
      new ApplicationContextRunner()
          .withConfiguration(AutoConfigurations.of(MqAutoConfiguration.class))
          .withPropertyValues("mq.bootstrap-servers=" + BROKER.address(), "mq.connect-timeout=1m");

  @Test
  void aSecondFactoryStartsFromThePropertiesAndBeans() {
    var handler = new DefaultErrorHandler();
    runner
        .withUserConfiguration(Factories.class, Orders.class)
        .withBean(MqErrorHandler.class, () -> handler)
        .withPropertyValues("mq.consumer.group=shop", "mq.listener.auto-startup=false")
        .run(
            context -> {
              var registry = context.getBean(MqListenerRegistry.class);
              assertThat(registry.getListenerContainer("orders").getContainerProperties())
                  .extracting("group", "autoStartup", "errorHandler", "concurrency")
                  .containsExactly("shop", false, handler, 3);
            });
  }

  @Test
  void theDefaultBatchSizeDiffersFromAnExplicitOne() {
    assertBatchSizeIsSet(runner, false);
    assertBatchSizeIsSet(runner.withPropertyValues("mq.consumer.maxPollRecords=500"), true);
  }

  private static void assertBatchSizeIsSet(ApplicationContextRunner runner, boolean set) {
    runner
        .withUserConfiguration(Factories.class)
        .run(
            context -> {
              var factory = context.getBean("second", MqListenerContainerFactory.class);
              assertThat(factory.getContainerProperties())
                  .extracting("maxPollRecords", "maxPollRecordsSet")
                  .containsExactly(500, set);
            });
  }
}

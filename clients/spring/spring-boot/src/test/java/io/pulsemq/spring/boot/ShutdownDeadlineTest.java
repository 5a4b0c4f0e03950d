package io.pulsemq.spring.boot;

import static org.assertj.core.api.Assertions.assertThat;
import static org.mockito.Mockito.inOrder;
import static org.mockito.Mockito.mock;

import io.pulsemq.producer.Producer;
import io.pulsemq.spring.MqListener;
import io.pulsemq.test.TestBroker;
import java.time.Duration;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.mockito.ArgumentCaptor;
import org.springframework.beans.factory.config.BeanFactoryPostProcessor;
import org.springframework.beans.factory.support.AbstractBeanDefinition;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;

class ShutdownDeadlineTest {
  @AutoClose private static final TestBroker BROKER = TestBroker.start();

  static class Reports {
    @MqListener(topic = "t", group = "g", autoStartup = "false", shutdownTimeout = "${own}")
    void on(String text) {}
  }

  @ParameterizedTest
  @CsvSource({
    "20s, '', PT1S, PT25S",
    "1h, '', PT30M, PT1H5S",
    "20s, 1h, PT30M, PT1H5S",
    "20s, 20001ms, PT25.1S, PT30S"
  })
  void theProducerClosesByTheDeadline(String listeners, String own, Duration min, Duration max) {
    Producer producer = mock(Producer.class);
    BeanFactoryPostProcessor replace =
        beans ->
            ((AbstractBeanDefinition) beans.getBeanDefinition("mqProducer"))
                .setInstanceSupplier(() -> producer);
    new ApplicationContextRunner()
        .withConfiguration(AutoConfigurations.of(MqAutoConfiguration.class))
        .withInitializer(context -> context.addBeanFactoryPostProcessor(replace))
        .withBean(Reports.class)
        .withPropertyValues(
            "own=" + own,
            "mq.bootstrap-servers=" + BROKER.address(),
            "mq.connect-timeout=1m",
            "mq.listener.shutdown-timeout=" + listeners)
        .run(context -> assertThat(context).hasNotFailed());
    var timeout = ArgumentCaptor.forClass(Duration.class);
    var order = inOrder(producer);
    order.verify(producer).close(timeout.capture());
    order.verify(producer).close();
    assertThat(timeout.getValue()).isBetween(min, max);
  }
}

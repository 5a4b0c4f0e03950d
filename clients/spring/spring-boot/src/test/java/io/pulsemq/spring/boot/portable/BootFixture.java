package io.pulsemq.spring.boot.portable;

import io.pulsemq.MqClient;
import io.pulsemq.Position;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.spring.boot.MqAutoConfiguration;
import io.pulsemq.test.TestBroker;
import java.time.Duration;
import java.util.List;
import java.util.stream.Stream;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;

/** The base of the tests that run with both Spring Boot 3 and 4. They share one broker. */
abstract class BootFixture {
  static final TestBroker BROKER = TestBroker.start();
  static final Duration TIMEOUT = Duration.ofMinutes(2);

  final ApplicationContextRunner runner =
      new ApplicationContextRunner()
          .withConfiguration(AutoConfigurations.of(MqAutoConfiguration.class))
          .withPropertyValues(
              "mq.bootstrap-servers=" + BROKER.address(),
              "mq.connect-timeout=1m",
              "mq.producer.delivery-timeout=3m");

  static List<ConsumerRecord> read(MqClient client, String topic, int count) {
    try (var consumer = client.consumer(topic, Position.EARLIEST)) {
      return Stream.generate(consumer.iterator()::next).limit(count).toList();
    }
  }
}

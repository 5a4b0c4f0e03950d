package io.pulsemq.spring.boot;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.pulsemq.MqClient;
import io.pulsemq.admin.Admin;
import io.pulsemq.admin.NewTopic;
import io.pulsemq.spring.MqTemplate;
import io.pulsemq.test.TestBroker;
import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;

class HealthTest {
  private final ApplicationContextRunner runner =
      new ApplicationContextRunner()
          .withConfiguration(AutoConfigurations.of(MqAutoConfiguration.class))
          .withPropertyValues("mq.connect-timeout=1m", "mq.producer.delivery-timeout=3m");

  private static void awaitHealth(MqHealthIndicator indicator, String... parts) {
    await()
        .atMost(Duration.ofMinutes(2))
        .untilAsserted(() -> assertThat(indicator.health().toString()).contains(parts));
  }

  @Test
  void oneDeadNodeOfThreeIsUpAndTwoAreDown() {
    List<TestBroker> nodes = TestBroker.startCluster(3);
    try {
      runner
          .withPropertyValues("mq.bootstrap-servers=" + nodes.get(0).address())
          .run(
              context -> {
                MqHealthIndicator indicator = context.getBean(MqHealthIndicator.class);
                assertThat(indicator.health().toString()).startsWith("UP").contains("brokers=3");
                nodes.get(0).kill();
                assertThat(indicator.health().toString()).startsWith("UP");
                nodes.get(1).kill();
                assertThat(indicator.health().toString()).contains("DOWN", "only 1 of 3 brokers");
                nodes.get(0).restart();
                awaitHealth(indicator, "UP {");
              });
    } finally {
      nodes.forEach(TestBroker::close);
    }
  }

  @Test
  void healthIsDownUntilTheDeclaredTopicsExist() {
    try (TestBroker broker = TestBroker.start()) {
      broker.kill();
      runner
          .withPropertyValues("mq.bootstrap-servers=" + broker.address(), "mq.fail-fast=false")
          .withBean(NewTopic.class, () -> new NewTopic("a", 1).with("dead.letter.topic", "b"))
          .run(
              context -> {
                MqHealthIndicator indicator = context.getBean(MqHealthIndicator.class);
                var sent = context.getBean(MqTemplate.class).send("a", "waits");
                broker.restart();
                awaitHealth(indicator, "DOWN", "pendingTopics=[a]");
                Admin admin = context.getBean(MqClient.class).admin();
                assertThatThrownBy(() -> admin.partitions("a")).hasMessageContaining("declared");
                admin.createTopic("b", 1);
                awaitHealth(indicator, "UP {");
                assertThat(sent.join().offset()).isZero();
              });
    }
  }
}

package io.pulsemq.boot3;

import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.MqClient;
import io.pulsemq.Position;
import io.pulsemq.boot3.ShopApplication.Order;
import io.pulsemq.spring.MqTemplate;
import io.pulsemq.spring.test.AutoConfigureTestBroker;
import java.time.Instant;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.SpringBootVersion;
import org.springframework.boot.actuate.health.HealthEndpoint;
import org.springframework.boot.actuate.health.Status;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.util.ClassUtils;

@SpringBootTest(
    properties = {
      "spring.jackson.property-naming-strategy=SNAKE_CASE",
      "mq.listener.retry.max-attempts=2",
      "mq.listener.retry.delay=1ms",
      "mq.template.type-header=true",
      "mq.topics.orders=orders"
    })
@AutoConfigureTestBroker
class Boot3Test {
  @Test
  void thisIsSpringBoot3WithoutJackson3() {
    assertThat(SpringBootVersion.getVersion()).startsWith("3.5.");
    assertThat(ClassUtils.isPresent("tools.jackson.databind.ObjectMapper", null)).isFalse();
  }

  @Test
  void handlersAndFuturesNeedNeitherReactorNorKotlin(
      @Autowired MqTemplate template, @Autowired Refunds refunds) throws Exception {
    assertThat(ClassUtils.isPresent("reactor.core.publisher.Mono", null)).isFalse();
    assertThat(ClassUtils.isPresent("kotlin.Unit", null)).isFalse();
    template.send("refunds", new Refunds.Refund(5));
    assertThat(refunds.received.get()).isEqualTo(new Refunds.Refund(5));
  }

  @Test
  void ordersAreValidatedRetriedAndForwarded(
      @Autowired MqTemplate template, @Autowired MqClient client) {
    var dead = client.consumer("orders.dead", Position.EARLIEST).iterator();
    template.afterCommit().send("orders", new Order(0, Instant.EPOCH));
    assertThat(dead.next().header("mq-reason").orElseThrow()).contains("violates Positive");
    template.send("orders", new Order(101, Instant.EPOCH));
    assertThat(dead.next().header("mq-attempts")).contains("2");
    client.producer("orders").send(new Order(1, Instant.EPOCH));
    assertThat(client.consumer("accepted", Position.EARLIEST).iterator().next().text())
        .isEqualTo("{\"item_count\":1,\"placed_at\":\"1970-01-01T00:00:00Z\"}");
  }

  @Test
  void healthIsUp(@Autowired HealthEndpoint health) {
    assertThat(health.healthForPath("mq").getStatus()).isEqualTo(Status.UP);
  }
}

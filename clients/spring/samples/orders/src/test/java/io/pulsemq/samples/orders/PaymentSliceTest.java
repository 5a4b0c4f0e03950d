package io.pulsemq.samples.orders;

import static org.assertj.core.api.Assertions.assertThat;

import io.micrometer.core.instrument.MeterRegistry;
import io.pulsemq.MqClient;
import io.pulsemq.Position;
import io.pulsemq.spring.MqTemplate;
import io.pulsemq.spring.test.MqTest;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.context.ApplicationContext;
import org.springframework.test.annotation.DirtiesContext;

@MqTest(properties = "spring.jackson.property-naming-strategy=SNAKE_CASE")
@DirtiesContext
class PaymentSliceTest {
  @Test
  void anOrderIsPaid(@Autowired MqTemplate template, @Autowired MqClient client) {
    template.send("orders", new Order("o-1", "customer-7", 1250));
    assertThat(client.consumer("payments", Position.EARLIEST).iterator().next().text())
        .isEqualTo("{\"order_id\":\"o-1\",\"cents\":1250}");
  }

  @Test
  void theRestOfTheApplicationIsLeftOut(@Autowired ApplicationContext context) {
    assertThat(context.getBeanNamesForType(OrderService.class)).isEmpty();
    assertThat(context.getBeanNamesForType(MeterRegistry.class)).isEmpty();
  }
}

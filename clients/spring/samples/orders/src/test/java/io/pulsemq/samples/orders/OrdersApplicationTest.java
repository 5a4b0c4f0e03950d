package io.pulsemq.samples.orders;

import static org.assertj.core.api.Assertions.assertThat;

import io.micrometer.core.instrument.MeterRegistry;
import io.pulsemq.MqClient;
import io.pulsemq.Partition;
import io.pulsemq.Position;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.spring.test.AutoConfigureTestBroker;
import io.pulsemq.test.TestApplication;
import io.pulsemq.test.TestBroker;
import java.util.HashSet;
import java.util.Iterator;
import java.util.List;
import java.util.Set;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.health.actuate.endpoint.HealthEndpoint;
import org.springframework.boot.health.contributor.Status;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.test.annotation.DirtiesContext;

/** Places orders here, and has them paid by another instance, in a process that can be killed. */
@SpringBootTest({
  "mq.listener.auto-startup=false",
  "mq.producer.delivery-timeout=3m",
  "mq.connect-timeout=1m"
})
@AutoConfigureTestBroker
@DirtiesContext
class OrdersApplicationTest {
  private static final int WAVE = 200;

  @Autowired private TestBroker broker;
  @Autowired private MqClient client;
  @Autowired private OrderService orders;

  @Test
  void killingTheBrokerAndTheApplicationLosesNothing() {
    Iterator<ConsumerRecord> payments = client.consumer("payments", Position.EARLIEST).iterator();
    Set<String> unpaid = new HashSet<>();
    try (var service =
        TestApplication.start(
            OrdersApplication.class,
            "--mq.bootstrap-servers=" + broker.address(),
            "--mq.connect-timeout=1m",
            "--mq.consumer.instance-id=only")) {
      for (Runnable kill : List.<Runnable>of(broker::restart, service::restart)) {
        for (int i = 0; i < WAVE; i++) {
          var order = new Order(UUID.randomUUID().toString(), "customer-" + i % 10, 100);
          unpaid.add(order.id());
          orders.place(order);
        }
        while (unpaid.size() > WAVE - 10) {
          unpaid.remove(payments.next().keyText());
        }
        kill.run();
        while (!unpaid.isEmpty()) {
          unpaid.remove(payments.next().keyText());
        }
      }
    }
    assertThat(client.admin().offset(new Partition("orders.dead", 0), Position.LATEST)).isZero();
  }

  @Test
  void actuatorHasHealthAndMetrics(
      @Autowired HealthEndpoint health, @Autowired MeterRegistry meters) {
    orders.place(new Order("o-1", "customer-7", 1250)).join();
    assertThat(health.healthForPath("mq").getStatus()).isEqualTo(Status.UP);
    assertThat(meters.get("mq.template").timer().count()).isPositive();
    var lag = meters.get("mq.listener.lag").tag("listener", "paymentService.process").gauge();
    assertThat(lag.value()).as("the lag of a listener that has not started").isNaN();
  }
}

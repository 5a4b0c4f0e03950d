package io.pulsemq.boot3;

import io.pulsemq.admin.NewTopic;
import io.pulsemq.spring.MqListener;
import jakarta.validation.Valid;
import jakarta.validation.constraints.Positive;
import java.time.Instant;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.messaging.handler.annotation.SendTo;
import org.springframework.stereotype.Component;

@SpringBootApplication
class ShopApplication {
  record Order(@Positive int itemCount, Instant placedAt) {}

  @Bean
  NewTopic orders() {
    return new NewTopic("orders", 1).with("dead.letter.topic", "orders.dead");
  }

  @Bean
  NewTopic deadOrders() {
    return new NewTopic("orders.dead", 1);
  }

  @Bean
  NewTopic accepted() {
    return new NewTopic("accepted", 1);
  }

  @Component
  static class Orders {
    @MqListener(topic = "orders", group = "shop", queue = true)
    @SendTo("accepted")
    Order accept(@Valid Order order) {
      if (order.itemCount() > 100) {
        throw new IllegalStateException("out of stock");
      }
      return order;
    }
  }
}

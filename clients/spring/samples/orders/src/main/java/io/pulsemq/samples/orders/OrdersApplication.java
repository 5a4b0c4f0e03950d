package io.pulsemq.samples.orders;

import io.pulsemq.admin.NewTopic;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;

/** Takes a payment for each order. Each customer's orders are processed in sequence. */
@SpringBootApplication
public class OrdersApplication {
  public static void main(String[] args) {
    SpringApplication.run(OrdersApplication.class, args);
  }

  @Bean
  NewTopic orders() {
    return new NewTopic("orders", 4).with("dead.letter.topic", "orders.dead");
  }

  @Bean
  NewTopic deadOrders() {
    return new NewTopic("orders.dead", 1);
  }

  @Bean
  NewTopic payments() {
    return new NewTopic("payments", 1);
  }
}

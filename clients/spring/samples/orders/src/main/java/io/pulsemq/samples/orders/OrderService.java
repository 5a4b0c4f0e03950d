package io.pulsemq.samples.orders;

import io.pulsemq.producer.SendResult;
import io.pulsemq.spring.MqTemplate;
import java.util.concurrent.CompletableFuture;
import org.springframework.stereotype.Service;

@Service
class OrderService {
  private final MqTemplate template;

  OrderService(MqTemplate template) {
    this.template = template;
  }

  CompletableFuture<SendResult> place(Order order) {
    return template.send("orders", order.customer(), order);
  }
}

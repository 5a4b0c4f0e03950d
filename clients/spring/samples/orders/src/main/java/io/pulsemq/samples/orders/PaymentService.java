package io.pulsemq.samples.orders;

import io.pulsemq.spring.MqListener;
import io.pulsemq.spring.MqTemplate;
import org.springframework.stereotype.Service;

@Service
class PaymentService {
  private final MqTemplate template;

  PaymentService(MqTemplate template) {
    this.template = template;
  }

  /** After a crash an order may come twice, so its id is the key that readers know repeats by. */
  @MqListener(topic = "orders", group = "payment-service")
  void process(Order order) {
    // The order is committed when this returns, so the payment has to be stored by then.
    template.send("payments", order.id(), new Payment(order.id(), order.cents())).join();
  }
}

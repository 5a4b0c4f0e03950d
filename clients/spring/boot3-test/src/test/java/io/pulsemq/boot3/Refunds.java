package io.pulsemq.boot3;

import io.pulsemq.admin.NewTopic;
import io.pulsemq.spring.MqHandler;
import io.pulsemq.spring.MqHeaders;
import io.pulsemq.spring.MqListener;
import java.util.concurrent.CompletableFuture;
import org.springframework.context.annotation.Bean;
import org.springframework.messaging.handler.annotation.Header;
import org.springframework.stereotype.Component;

@Component
@MqListener(topic = "refunds", group = "refunds", maxPollInterval = "10m")
class Refunds {
  record Refund(int cents) {}

  final CompletableFuture<Refund> received = new CompletableFuture<>();

  @Bean
  NewTopic refundsTopic() {
    return new NewTopic("refunds", 1);
  }

  @MqHandler
  CompletableFuture<Refund> on(Refund refund, @Header(MqHeaders.OFFSET) long offset) {
    return received.completeAsync(() -> refund);
  }
}

package io.pulsemq.spring.listener;

import io.pulsemq.spring.Acknowledgment;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import org.springframework.messaging.Message;
import org.springframework.messaging.MessageHeaders;

/**
 * One call of a listener, as the message that argument resolvers receive. The payload is the raw
 * value, or a list of messages for a batch.
 */
record ListenerCall(
    List<? extends Delivery> deliveries, Acknowledgment acknowledgment, boolean batch)
    implements Message<Object> {
  @Override
  public Object getPayload() {
    if (batch) {
      return deliveries.stream()
          .map(each -> new ListenerCall(List.of(each), acknowledgment, false))
          .toList();
    }
    return Objects.requireNonNullElse(deliveries.get(0).record().value(), new byte[0]);
  }

  @Override
  public MessageHeaders getHeaders() {
    return new ReceivedHeaders(batch ? Map.of() : ReceivedHeaders.of(deliveries.get(0)));
  }
}

package io.pulsemq.spring.listener;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.spring.MqHeaders;
import io.pulsemq.spring.convert.ReceivedTypes;
import java.util.HashMap;
import java.util.Map;
import org.jspecify.annotations.Nullable;
import org.springframework.messaging.MessageHeaders;

/** The headers of a received message. Values are bytes, which are decoded when read as strings. */
final class ReceivedHeaders extends MessageHeaders {
  private static final long serialVersionUID = 1;

  ReceivedHeaders(Map<String, Object> headers) {
    super(headers);
  }

  @Override
  public <T> @Nullable T get(Object key, Class<T> type) {
    return type == String.class && get(key) instanceof byte[] bytes
        ? type.cast(new String(bytes, UTF_8))
        : super.get(key, type);
  }

  static Map<String, Object> of(Delivery delivery) {
    ConsumerRecord record = delivery.record();
    ReceivedTypes.remember(record, byte[].class);
    Map<String, Object> headers = new HashMap<>();
    record.headers().stream()
        .filter(each -> !each.name().startsWith("mq_"))
        .forEach(each -> headers.put(each.name(), each.value()));
    headers.put(MqHeaders.KEY, record.key());
    headers.put(MqHeaders.RECEIVED_TOPIC, record.topic());
    headers.put(MqHeaders.RECEIVED_PARTITION, record.partition().number());
    headers.put(MqHeaders.RECEIVED_TIMESTAMP, record.timestamp());
    headers.put(MqHeaders.OFFSET, record.offset());
    headers.put(MqHeaders.DELIVERY_ATTEMPT, delivery.attempt());
    return headers;
  }
}

package io.pulsemq.spring.listener;

import java.util.Map;
import org.springframework.core.MethodParameter;
import org.springframework.messaging.handler.annotation.Header;
import org.springframework.messaging.handler.annotation.ValueConstants;

/** The headers that spring-kafka derives from a record. No stored message has them. */
final class KafkaHeaderNames {
  private static final Map<String, String> REPLACEMENTS =
      Map.of(
          "kafka_receivedMessageKey", "KEY",
          "kafka_receivedTopic", "RECEIVED_TOPIC",
          "kafka_receivedPartitionId", "RECEIVED_PARTITION",
          "kafka_receivedTimestamp", "RECEIVED_TIMESTAMP",
          "kafka_offset", "OFFSET");

  private KafkaHeaderNames() {}

  /** Throws if a parameter requires such a header, because it would fail for every message. */
  static void check(Header header, MethodParameter parameter) {
    if (REPLACEMENTS.containsKey(header.name())
        && header.required()
        && header.defaultValue().equals(ValueConstants.DEFAULT_NONE)
        && !parameter.isOptional()) {
      throw new IllegalArgumentException(
          "only spring-kafka sets the header '%s': use MqHeaders.%s"
              .formatted(header.name(), REPLACEMENTS.get(header.name())));
    }
  }
}

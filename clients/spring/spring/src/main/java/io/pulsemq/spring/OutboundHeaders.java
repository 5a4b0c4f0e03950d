package io.pulsemq.spring;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.spring.convert.ReceivedTypes;
import io.pulsemq.spring.convert.TypeNames;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;
import org.springframework.messaging.Message;
import org.springframework.messaging.MessageHeaders;
import org.springframework.util.Assert;

/** Applies the headers of a Spring message to a record, including those that set attributes. */
final class OutboundHeaders {
  /** Headers that describe the Spring message or an earlier delivery, or that select the topic. */
  private static final Set<String> NOT_SENT =
      Set.of(
          MessageHeaders.ID,
          MessageHeaders.TIMESTAMP,
          MqHeaders.TOPIC,
          MqHeaders.RECEIVED_TOPIC,
          MqHeaders.RECEIVED_PARTITION,
          MqHeaders.RECEIVED_TIMESTAMP,
          MqHeaders.OFFSET,
          MqHeaders.DELIVERY_ATTEMPT);

  private OutboundHeaders() {}

  static ProducerRecord apply(Message<?> message, ProducerRecord record) {
    MessageHeaders headers = message.getHeaders();
    requireAtMostOne(headers, MqHeaders.DELAY, MqHeaders.DELIVER_AT, "mq-delay", "mq-deliver-at");
    requireAtMostOne(headers, MqHeaders.TTL, MqHeaders.EXPIRES_AT, "mq-expires-at");
    for (String name : headers.keySet()) {
      if (!NOT_SENT.contains(name)
          && !isForwarded(headers, name)
          && !ReceivedTypes.isStale(name, headers.get(name), message.getPayload())) {
        record = apply(name, headers.get(name), record);
      }
    }
    return record;
  }

  private static ProducerRecord apply(String name, @Nullable Object value, ProducerRecord record) {
    if (!setsAttribute(name, value)) {
      return record.withHeader(name, bytes(value));
    }
    if (value == null) {
      return record;
    }
    return switch (name) {
      case MqHeaders.KEY -> record.withKey(bytes(value));
      case MqHeaders.PARTITION -> record.withPartition(Math.toIntExact(number(name, value)));
      case MqHeaders.ID, "mq-id" -> record.withId(text(value));
      case MqHeaders.DELAY, "mq-delay" -> record.withDelay(duration(name, value));
      case MqHeaders.DELIVER_AT, "mq-deliver-at" -> record.withDeliverAt(instant(name, value));
      case MqHeaders.TTL -> record.withTtl(duration(name, value));
      case MqHeaders.EXPIRES_AT, "mq-expires-at" -> record.withExpiresAt(instant(name, value));
      case MqHeaders.PRIORITY, "mq-priority" ->
          record.withPriority(Math.toIntExact(number(name, value)));
      default ->
          throw new IllegalArgumentException(
              "header '"
                  + name
                  + "' uses a reserved prefix: see MqHeaders, or choose another name");
    };
  }

  /**
   * Returns whether the starter interprets the header. Consumers receive mq-id, mq-expires-at and
   * mq-priority as bytes, so those values are left to the record, which rejects or drops them.
   */
  private static boolean setsAttribute(String name, @Nullable Object value) {
    return switch (name) {
      case "mq-delay", "mq-deliver-at" -> true;
      case "mq-id", "mq-expires-at", "mq-priority" -> !(value instanceof byte[]);
      default -> name.startsWith("mq_");
    };
  }

  /**
   * Returns whether the header came with a received message. Like {@link ProducerRecord#copyOf}, a
   * forwarded message starts without them: with its old ID, it could be dropped as a duplicate.
   */
  private static boolean isForwarded(MessageHeaders headers, String name) {
    return (name.startsWith("mq-") || name.startsWith("mq_"))
        && !name.equals(MqHeaders.KEY)
        && headers.containsKey(MqHeaders.RECEIVED_TOPIC)
        && headers.get(name) instanceof byte[];
  }

  /**
   * Sets the type header. A string in the message's headers takes precedence. Bytes don't, because
   * they were copied from a received message, whose payload may have had another type.
   */
  static ProducerRecord withType(ProducerRecord record, @Nullable Object payload) {
    if (payload instanceof Message<?> message) {
      return message.getHeaders().get(MqHeaders.TYPE) instanceof String name
          ? record.withoutHeader(MqHeaders.TYPE).withHeader(MqHeaders.TYPE, name)
          : withType(record, message.getPayload());
    }
    if (payload == null || payload instanceof ProducerRecord) {
      return record;
    }
    List<String> names = TypeNames.of(payload.getClass());
    return names.isEmpty()
        ? record
        : record.withoutHeader(MqHeaders.TYPE).withHeader(MqHeaders.TYPE, names.get(0));
  }

  private static void requireAtMostOne(MessageHeaders headers, String... names) {
    var set =
        Stream.of(names)
            .filter(name -> headers.get(name) != null && !isForwarded(headers, name))
            .filter(name -> setsAttribute(name, headers.get(name)))
            .toList();
    Assert.isTrue(set.size() <= 1, () -> "the headers " + set + " conflict: set only one");
  }

  static byte @Nullable [] bytes(@Nullable Object value) {
    return value == null || value instanceof byte[]
        ? (byte[]) value
        : value.toString().getBytes(UTF_8);
  }

  private static String text(Object value) {
    return new String(Objects.requireNonNull(bytes(value)), UTF_8);
  }

  private static Duration duration(String name, Object value) {
    return value instanceof Duration span ? span : Duration.ofMillis(number(name, value));
  }

  private static Instant instant(String name, Object value) {
    return value instanceof Instant time ? time : Instant.ofEpochMilli(number(name, value));
  }

  private static long number(String name, Object value) {
    try {
      return Long.parseLong(text(value));
    } catch (NumberFormatException e) {
      throw new IllegalArgumentException(
          "header '" + name + "' is '" + text(value) + "': expected an integer (times are in ms)",
          e);
    }
  }
}

package io.pulsemq.spring.listener;

import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.spring.MqHeaders;
import io.pulsemq.spring.MqTemplate;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.Collections;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;
import org.springframework.core.MethodParameter;
import org.springframework.core.ResolvableType;
import org.springframework.messaging.Message;
import org.springframework.util.Assert;

/** Turns the results of one {@code @SendTo} method into the records to send. */
final class ListenerResults {
  /** Limits the search through type arguments, which can be recursive. */
  private static final int TYPE_DEPTH_MAX = 4;

  private final List<String> topics;
  private final MqTemplate template;

  /** Whether the return type names messages. If so, an empty list means that there are none. */
  private final boolean declaresMessages;

  /** Throws if the method's results could never be sent. */
  ListenerResults(MethodParameter returnType, List<String> topics, MqTemplate template) {
    this.topics = topics;
    this.template = template;
    Assert.isTrue(
        topics.stream().noneMatch(topic -> topic.contains("!{")),
        "@SendTo does not support !{...} expressions: return a Message with MqHeaders.TOPIC");
    declaresMessages = checkForMessages(ResolvableType.forMethodParameter(returnType), 0);
  }

  static boolean containsMessages(ResolvableType type) {
    return checkForMessages(type, 0);
  }

  /** Returns whether a type is or contains messages, and throws if they are unsupported there. */
  private static boolean checkForMessages(ResolvableType type, int depth) {
    Class<?> raw = type.toClass();
    Assert.isTrue(
        !raw.getName().equals("org.apache.kafka.clients.producer.ProducerRecord"),
        () -> "@SendTo cannot send " + raw.getName() + ": use " + ProducerRecord.class.getName());
    if (isMessage(raw)) {
      return true;
    }
    boolean found =
        depth < TYPE_DEPTH_MAX
            && (type.isArray() ? Stream.of(type.getComponentType()) : Stream.of(type.getGenerics()))
                .anyMatch(inner -> checkForMessages(inner, depth + 1));
    Assert.isTrue(
        !found
            || Stream.of(Map.class, Optional.class, Stream.class, Iterator.class)
                .noneMatch(unsupported -> unsupported.isAssignableFrom(raw)),
        () -> "@SendTo cannot send " + type + ": return one message, a List of them, or null");
    return found;
  }

  private static boolean isMessage(Class<?> type) {
    return type == ProducerRecord.class || Message.class.isAssignableFrom(type);
  }

  /** Converts the whole result first, so that nothing is sent if one element is invalid. */
  List<ProducerRecord> toRecords(@Nullable Object result, ConsumerRecord input) {
    List<ProducerRecord> records = new ArrayList<>();
    for (Object each : split(result)) {
      if (each instanceof ProducerRecord record) {
        records.add(record);
      } else if (each instanceof Message<?> message) {
        String own = message.getHeaders().get(MqHeaders.TOPIC, String.class);
        for (String topic : own != null ? List.of(own) : topics) {
          records.add(template.toRecord(topic, message));
        }
      } else if (each != null) {
        for (String topic : topics) {
          // A subclass of the template may have chosen a key, or an ID that selects the partition.
          ProducerRecord record = template.toRecord(topic, each);
          records.add(hasKeyOrId(record) ? record : record.withKey(input.key()));
        }
      }
    }
    return records;
  }

  private static boolean hasKeyOrId(ProducerRecord record) {
    return record.key() != null
        || record.headers().stream().anyMatch(header -> header.name().equals("mq-id"));
  }

  /** Splits a collection of messages. A collection of payloads stays one value. */
  private Iterable<?> split(@Nullable Object result) {
    Object value = result instanceof Object[] array ? Arrays.asList(array) : result;
    if (declaresMessages && value instanceof Iterable<?> messages) {
      return messages;
    }
    if (value instanceof Collection<?> elements
        && elements.stream().anyMatch(each -> each != null && isMessage(each.getClass()))) {
      return elements;
    }
    return Collections.singleton(result);
  }
}

package io.pulsemq.spring;

import io.micrometer.observation.ObservationRegistry;
import io.pulsemq.producer.Producer;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.producer.SendResult;
import io.pulsemq.spring.convert.MqMessageConverter;
import io.pulsemq.spring.observation.MqObservations;
import java.util.Arrays;
import java.util.Collection;
import java.util.Collections;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;
import org.springframework.messaging.Message;
import org.springframework.util.Assert;

/**
 * Converts objects to messages and sends them. It is thread-safe.
 *
 * <p>Each future completes with the broker's acknowledgment or fails with {@link
 * io.pulsemq.producer.SendException}. Failures are also logged. All futures complete on one thread,
 * so callbacks should not block. Waiting for another send in a callback throws.
 *
 * <p>A send on a listener's thread belongs to that call. The listener's message is acknowledged
 * once the send is stored. Its error goes to the error handler, unless the listener received it
 * before it returned.
 */
public class MqTemplate {
  private static final Set<String> KAFKA_RECORDS =
      Set.of(
          "org.apache.kafka.clients.producer.ProducerRecord",
          "org.apache.kafka.clients.consumer.ConsumerRecord");

  private final Producer producer;
  private final MqMessageConverter converter;
  private ObservationRegistry observations = ObservationRegistry.NOOP;
  private @Nullable String defaultTopic;
  private boolean typeHeader;

  /** Creates a template. The caller remains responsible for closing the producer. */
  public MqTemplate(Producer producer, MqMessageConverter converter) {
    this.producer = producer;
    this.converter = converter;
  }

  /** Sets the topic for {@link #sendDefault} and for messages that do not specify one. */
  public void setDefaultTopic(@Nullable String topic) {
    defaultTopic = topic;
  }

  /**
   * Sets whether messages get an {@link MqHeaders#TYPE} header with the payload's Jackson type name
   * or simple class name. The default is false.
   */
  public void setTypeHeader(boolean enabled) {
    typeHeader = enabled;
  }

  /** Sets the registry used to time sends and propagate traces in message headers. */
  public void setObservationRegistry(ObservationRegistry registry) {
    observations = registry;
  }

  /** Sends a payload to the default topic. */
  public CompletableFuture<SendResult> sendDefault(@Nullable Object payload) {
    return send(defaultTopic(), payload);
  }

  /** Sends a payload without a key. */
  public CompletableFuture<SendResult> send(String topic, @Nullable Object payload) {
    return send(toRecord(topic, payload));
  }

  /** Sends a payload with a key. Messages with the same key stay in order. */
  public CompletableFuture<SendResult> send(
      String topic, @Nullable String key, @Nullable Object payload) {
    return send(toRecord(topic, payload).withKey(OutboundHeaders.bytes(key)));
  }

  /**
   * Sends a message. Its {@link MqHeaders} set the destination, delay, TTL, ID and priority. Other
   * headers are sent as bytes or strings.
   *
   * @throws IllegalArgumentException if a header is invalid, or has an unknown name that starts
   *     with {@code mq-} or {@code mq_}
   */
  public CompletableFuture<SendResult> send(Message<?> message) {
    String topic = message.getHeaders().get(MqHeaders.TOPIC, String.class);
    return send(topic != null ? topic : defaultTopic(), message);
  }

  /** Sends a message without converting it. All other send methods call this one. */
  public CompletableFuture<SendResult> send(ProducerRecord record) {
    return MqObservations.send(observations, record, producer::send);
  }

  /**
   * Returns a template that holds each message until the current thread's transaction commits, and
   * discards it on a rollback. Without a transaction, it sends immediately. It needs spring-tx.
   *
   * <p>The future of a discarded message is canceled. Waiting for a future inside its transaction
   * throws. The send is not atomic with the commit: a crash between the two loses the message.
   * Reactive transactions are not supported.
   */
  public MqTemplate afterCommit() {
    MqTemplate sender = this;
    var deferring =
        new MqTemplate(producer, converter) {
          @Override
          public CompletableFuture<SendResult> send(ProducerRecord record) {
            return AfterCommitSend.schedule(record, sender::send);
          }

          @Override
          public MqTemplate afterCommit() {
            return this;
          }
        };
    deferring.setDefaultTopic(defaultTopic);
    deferring.setTypeHeader(typeHeader);
    return deferring;
  }

  /**
   * Waits until every message sent so far has succeeded or failed.
   *
   * @throws io.pulsemq.producer.FlushException once, for the failed sends whose errors nobody has
   *     received
   */
  public void flush() {
    producer.flush();
  }

  /**
   * Converts a payload or {@code Message} without sending it, so that you can add a delay, TTL, ID
   * or priority: {@code template.send(template.toRecord("emails", email).withDelay(delay))}. A
   * {@code ProducerRecord} for this topic is returned unchanged.
   *
   * @throws IllegalArgumentException if the payload is a record for another topic, one of Kafka's
   *     records, or a collection of messages or records
   */
  public ProducerRecord toRecord(String topic, @Nullable Object payload) {
    ProducerRecord record = convert(topic, payload);
    return typeHeader ? OutboundHeaders.withType(record, payload) : record;
  }

  private ProducerRecord convert(String topic, @Nullable Object payload) {
    if (payload instanceof Message<?> message) {
      return OutboundHeaders.apply(message, toRecord(topic, message.getPayload()));
    }
    if (payload instanceof ProducerRecord record) {
      Assert.isTrue(
          record.topic().equals(topic),
          () ->
              "a ProducerRecord for topic '%s' cannot be sent to '%s': create it for that topic"
                  .formatted(record.topic(), topic));
      return record;
    }
    requireNoMessages(payload);
    return ProducerRecord.of(topic, payload == null ? null : converter.toBytes(payload));
  }

  /** As JSON, a record would be an empty object, and a message would be a dump of its fields. */
  private static void requireNoMessages(@Nullable Object payload) {
    for (Object element : elements(payload)) {
      Assert.isTrue(
          !(element instanceof Message || element instanceof ProducerRecord),
          "a payload or a reply cannot contain a Message or a ProducerRecord: send each one"
              + " separately, or use their payloads");
      if (element != null && KAFKA_RECORDS.contains(element.getClass().getName())) {
        throw new IllegalArgumentException(
            element.getClass().getName()
                + " cannot be a payload: use its value, or io.pulsemq.producer.ProducerRecord");
      }
    }
  }

  private static Collection<?> elements(@Nullable Object payload) {
    if (payload instanceof Object[] array) {
      return Arrays.asList(array);
    }
    if (payload instanceof Map<?, ?> map) {
      return map.values();
    }
    if (payload instanceof Optional<?> optional) {
      return optional.stream().toList();
    }
    return payload instanceof Collection<?> all ? all : Collections.singleton(payload);
  }

  private String defaultTopic() {
    Assert.state(
        defaultTopic != null, "no topic was given, and mq.template.default-topic is not set");
    return defaultTopic;
  }
}

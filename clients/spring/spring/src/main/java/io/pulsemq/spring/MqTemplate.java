package io.pulsemq.spring;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.micrometer.observation.ObservationRegistry;
import io.pulsemq.producer.Producer;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.producer.SendResult;
import io.pulsemq.spring.convert.MqMessageConverter;
import io.pulsemq.spring.observation.MqObservations;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.jspecify.annotations.Nullable;
import org.springframework.messaging.Message;
import org.springframework.messaging.MessageHeaders;
import org.springframework.util.Assert;

/**
 * Converts objects to messages and sends them. It is thread-safe.
 *
 * <p>Each future completes with the broker's acknowledgment or fails with {@link
 * io.pulsemq.producer.SendException}. Failures are also logged. A callback must never wait for
 * another send, because all futures complete on one thread.
 */
public class MqTemplate {
  private static final Log LOG = LogFactory.getLog(MqTemplate.class);

  private final Producer producer;
  private final MqMessageConverter converter;
  private final AtomicReference<@Nullable Throwable> logged = new AtomicReference<>();
  private ObservationRegistry observations = ObservationRegistry.NOOP;
  private @Nullable String defaultTopic;

  /** Creates a template. The caller remains responsible for closing the producer. */
  public MqTemplate(Producer producer, MqMessageConverter converter) {
    this.producer = producer;
    this.converter = converter;
  }

  /** Sets the topic for {@link #sendDefault} and for messages that do not specify one. */
  public void setDefaultTopic(@Nullable String topic) {
    defaultTopic = topic;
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
    return send(record(topic, payload));
  }

  /** Sends a payload with a key. Messages with the same key stay in order. */
  public CompletableFuture<SendResult> send(
      String topic, @Nullable String key, @Nullable Object payload) {
    return send(record(topic, payload).withKey(bytes(key)));
  }

  /**
   * Sends a message to the destination in its {@link MqHeaders}. Other headers are sent as bytes or
   * strings. To set a delay, TTL, ID or priority, use {@link #send(ProducerRecord)}; headers such
   * as {@code mq-delay} are ignored.
   */
  public CompletableFuture<SendResult> send(Message<?> message) {
    String topic = message.getHeaders().get(MqHeaders.TOPIC, String.class);
    return send(topic != null ? topic : defaultTopic(), message);
  }

  /** Sends a message without converting it. */
  public CompletableFuture<SendResult> send(ProducerRecord record) {
    return MqObservations.send(observations, record, producer::send)
        .whenComplete(
            (result, error) -> {
              Throwable cause = error instanceof CompletionException ? error.getCause() : error;
              // The records of a batch share their failure.
              if (cause != null && logged.getAndSet(cause) != cause) {
                LOG.error(cause.getMessage());
              }
            });
  }

  /** Waits until every message sent so far has succeeded or failed. */
  public void flush() {
    producer.flush();
  }

  private ProducerRecord record(String topic, @Nullable Object payload) {
    if (!(payload instanceof Message<?> message)) {
      return ProducerRecord.of(topic, payload == null ? null : converter.toBytes(payload));
    }
    MessageHeaders headers = message.getHeaders();
    ProducerRecord record =
        record(topic, message.getPayload()).withKey(bytes(headers.get(MqHeaders.KEY)));
    for (String name : headers.keySet()) {
      if (MqHeaders.isMapped(name)) {
        record = record.withHeader(name, bytes(headers.get(name)));
      }
    }
    Integer partition = headers.get(MqHeaders.PARTITION, Integer.class);
    return partition == null ? record : record.withPartition(partition);
  }

  private static byte @Nullable [] bytes(@Nullable Object value) {
    return value == null || value instanceof byte[]
        ? (byte[]) value
        : value.toString().getBytes(UTF_8);
  }

  private String defaultTopic() {
    Assert.state(
        defaultTopic != null, "no topic was given, and mq.template.default-topic is not set");
    return defaultTopic;
  }
}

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
 * Sends objects. Futures complete with the broker's acknowledgement, or fail with {@link
 * io.pulsemq.producer.SendException}; a failure is logged too, since many callers never look.
 * Thread-safe.
 */
public class MqTemplate {
  private static final Log LOG = LogFactory.getLog(MqTemplate.class);

  private final Producer producer;
  private final MqMessageConverter converter;
  private final AtomicReference<@Nullable Throwable> logged = new AtomicReference<>();
  private ObservationRegistry observations = ObservationRegistry.NOOP;
  private @Nullable String defaultTopic;

  /** The producer stays its maker's to close. */
  public MqTemplate(Producer producer, MqMessageConverter converter) {
    this.producer = producer;
    this.converter = converter;
  }

  /** Where {@link #sendDefault} and messages without a topic go. */
  public void setDefaultTopic(@Nullable String topic) {
    defaultTopic = topic;
  }

  /** Times each send, and carries the trace in its headers. */
  public void setObservationRegistry(ObservationRegistry registry) {
    observations = registry;
  }

  /** Sends to the default topic. */
  public CompletableFuture<SendResult> sendDefault(@Nullable Object payload) {
    return send(defaultTopic(), payload);
  }

  /** Sends without a key. */
  public CompletableFuture<SendResult> send(String topic, @Nullable Object payload) {
    return send(record(topic, payload));
  }

  /** Sends with a key: records with one key keep their order. */
  public CompletableFuture<SendResult> send(
      String topic, @Nullable String key, @Nullable Object payload) {
    return send(record(topic, payload).withKey(bytes(key)));
  }

  /** Sends a message to where its {@link MqHeaders} say. Other headers go as bytes or as text. */
  public CompletableFuture<SendResult> send(Message<?> message) {
    String topic = message.getHeaders().get(MqHeaders.TOPIC, String.class);
    return send(topic != null ? topic : defaultTopic(), message);
  }

  /** Sends a record as it is. */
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

  /** Waits until everything that was sent before has its result. */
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

package io.pulsemq.spring.boot;

import io.pulsemq.MqClient;
import io.pulsemq.consumer.GroupConsumer;
import io.pulsemq.producer.Producer;
import io.pulsemq.queue.QueueConsumer;
import io.pulsemq.spring.listener.ContainerProperties;
import io.pulsemq.spring.listener.DefaultErrorHandler;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Consumer;
import java.util.function.Function;
import org.jspecify.annotations.Nullable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.source.InvalidConfigurationPropertyValueException;
import org.springframework.util.backoff.BackOff;
import org.springframework.util.backoff.BackOffExecution;
import org.springframework.util.backoff.ExponentialBackOff;

/**
 * Hands properties to the client's builders. What those refuse is told under the property's name.
 */
final class MqPropertiesMapper {
  private MqPropertiesMapper() {}

  static MqClient.Builder client(
      MqProperties from, List<String> servers, @Nullable String applicationName) {
    MqClient.Builder to = map("bootstrap-servers", String.join(",", servers), MqClient::builder);
    set("client-name", from.clientName() != null ? from.clientName() : applicationName, to::name);
    set("connect-timeout", from.connectTimeout(), to::connectTimeout);
    set("request-timeout", from.requestTimeout(), to::requestTimeout);
    to.allowPlaintextToken(from.security().allowPlaintextToken());
    return to;
  }

  static void producer(MqProperties.Producer from, Producer.Builder to) {
    set("producer.batch-size", from.batchSize(), to::batchRecords);
    set(
        "producer.batch-bytes",
        from.batchBytes(),
        size -> to.batchBytes(Math.toIntExact(size.toBytes())));
    set("producer.linger", from.linger(), to::linger);
    set("producer.compression", from.compression(), to::compression);
    set("producer.buffer-memory", from.bufferMemory().toBytes(), to::bufferBytes);
    set("producer.delivery-timeout", from.deliveryTimeout(), to::deliveryTimeout);
  }

  static void consumer(
      MqProperties.Consumer from, ContainerProperties to, MqClient client, Binder binder) {
    set("consumer.group", from.group(), to::setGroup);
    set("consumer.instance-id", from.instanceId(), to::setInstanceId);
    // Batches start small only with the default, which the record can't tell from an explicit 500.
    if (binder.bind("mq.consumer.max-poll-records", Integer.class).isBound()) {
      set("consumer.max-poll-records", from.maxPollRecords(), to::setMaxPollRecords);
    }
    to.customizeStream(builder -> stream(from, builder));
    to.customizeQueue(builder -> queue(from, builder));
    // Builders that are thrown away: a wrong value fails now, not when a listener starts later.
    stream(from, client.newGroupConsumer(""));
    queue(from, client.newQueueConsumer(""));
  }

  private static void stream(MqProperties.Consumer from, GroupConsumer.Builder to) {
    to.start(from.start());
    set("consumer.buffer-memory", from.bufferMemory().toBytes(), to::bufferBytes);
    set("consumer.session-timeout", from.sessionTimeout(), to::sessionTimeout);
    set("consumer.max-poll-interval", from.maxPollInterval(), to::pollInterval);
    set("consumer.commit-interval", from.commitInterval(), to::commitInterval);
  }

  private static void queue(MqProperties.Consumer from, QueueConsumer.Builder to) {
    to.start(from.start());
    set("consumer.session-timeout", from.sessionTimeout(), to::sessionTimeout);
    set("consumer.ack-timeout", from.ackTimeout(), to::ackTimeout);
    set("consumer.prefetch", from.prefetch(), to::prefetch);
  }

  static void listener(MqProperties.Listener from, ContainerProperties to) {
    set("listener.concurrency", from.concurrency(), to::setConcurrency);
    to.setSkipUndecodable(from.skipUndecodable());
    to.setAckMode(from.ackMode());
    to.setAutoStartup(from.autoStartup());
    to.setMissingTopicsFatal(from.missingTopicsFatal());
    set("listener.shutdown-timeout", from.shutdownTimeout(), to::setShutdownTimeout);
    MqProperties.Listener.Retry retry = from.retry();
    if (retry != null) {
      var backOff = new ExponentialBackOff(retry.delay().toMillis(), retry.multiplier());
      backOff.setMaxInterval(retry.maxDelay().toMillis());
      to.setErrorHandler(new DefaultErrorHandler(limit(backOff, retry.maxAttempts() - 1)));
    }
  }

  /** The signature of {@code setMaxAttempts} differs between Spring 6 and 7. */
  private static BackOff limit(BackOff backOff, int retries) {
    return () -> {
      BackOffExecution delays = backOff.start();
      var left = new AtomicInteger(retries);
      return () -> left.getAndDecrement() > 0 ? delays.nextBackOff() : BackOffExecution.STOP;
    };
  }

  private static <T> void set(String name, @Nullable T value, Consumer<T> setter) {
    if (value != null) {
      map(
          name,
          value,
          given -> {
            setter.accept(given);
            return given;
          });
    }
  }

  private static <T, R> R map(String name, T value, Function<T, R> use) {
    try {
      return use.apply(value);
    } catch (IllegalArgumentException | ArithmeticException e) {
      throw new InvalidConfigurationPropertyValueException("mq." + name, value, e.getMessage());
    }
  }
}

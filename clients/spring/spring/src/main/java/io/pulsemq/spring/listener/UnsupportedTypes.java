package io.pulsemq.spring.listener;

import io.pulsemq.MqClient;
import io.pulsemq.Transaction;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.consumer.GroupConsumer;
import io.pulsemq.queue.QueueConsumer;
import io.pulsemq.queue.QueueMessage;
import io.pulsemq.spring.Acknowledgment;
import io.pulsemq.spring.convert.MqMessageConverter;
import java.util.List;
import java.util.concurrent.Flow;
import org.springframework.core.ReactiveAdapterRegistry;
import org.springframework.core.ResolvableType;
import org.springframework.messaging.Message;
import org.springframework.util.Assert;

/** Rejects the parameter and return types that would fail or lose work for every message. */
final class UnsupportedTypes {
  private static final List<Class<?>> NOT_PAYLOADS =
      List.of(
          Acknowledgment.class,
          Delivery.class,
          GroupConsumer.class,
          MqClient.class,
          QueueConsumer.class,
          QueueMessage.class,
          Transaction.class);

  /** The packages of types that are left over when a listener is migrated. */
  private static final List<String> OTHER_CLIENTS =
      List.of(
          "com.rabbitmq.client",
          "jakarta.jms",
          "org.apache.kafka.clients.consumer",
          "org.springframework.amqp.core",
          "org.springframework.kafka.listener.adapter",
          "org.springframework.kafka.support");

  private UnsupportedTypes() {}

  /** Checks a result's type, after any future or {@code Mono} has been unwrapped. */
  static void checkResult(Class<?> type) {
    Assert.isTrue(
        !isReactive(type),
        "the return type "
            + type.getName()
            + " is not supported: return a CompletableFuture or a Mono, or use a suspend function");
  }

  static void checkPayload(ResolvableType payload, MqMessageConverter converter) {
    // An application's own converter might produce any type.
    if (converter.getClass().getPackage() != MqMessageConverter.class.getPackage()) {
      return;
    }
    Class<?> element = payload.asCollection().getGeneric().toClass();
    Assert.isTrue(
        element != ConsumerRecord.class && element != Message.class,
        "the parameter type " + payload + " needs batch = true");
    Class<?> type = element == Object.class ? payload.toClass() : element;
    Assert.isTrue(
        !NOT_PAYLOADS.contains(type)
            && !OTHER_CLIENTS.contains(type.getPackageName())
            && !AsyncResults.isAsync(type)
            && !isReactive(type),
        "the parameter type "
            + payload
            + " is not supported: take a payload, Message, @Header, @Headers, or PulseMQ's"
            + " ConsumerRecord or Acknowledgment");
  }

  private static boolean isReactive(Class<?> type) {
    return Flow.Publisher.class.isAssignableFrom(type)
        || type.getName().startsWith("kotlinx.coroutines.")
        || ReactiveAdapterRegistry.getSharedInstance().getAdapter(type) != null;
  }
}

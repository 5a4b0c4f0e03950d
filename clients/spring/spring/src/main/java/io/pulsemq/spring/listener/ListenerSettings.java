package io.pulsemq.spring.listener;

import io.pulsemq.Position;
import io.pulsemq.consumer.GroupConsumer;
import io.pulsemq.queue.QueueConsumer;
import io.pulsemq.spring.AckMode;
import io.pulsemq.spring.MqListener;
import java.time.Duration;
import java.util.List;
import java.util.function.BiConsumer;
import java.util.function.Consumer;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.util.Assert;

/** Applies the attributes of one {@link MqListener} to its container's settings. */
record ListenerSettings(
    MqListener listener, ListenerAttributes attributes, MqListenerContainer container) {
  void apply(BeanFactory beans, List<ListenerMethod> methods) {
    ContainerProperties properties = container.properties;
    boolean acknowledges = methods.stream().anyMatch(ListenerMethod::takesAcknowledgment);
    if (acknowledges && !properties.ackMode.isManual()) {
      properties.setAckMode(AckMode.MANUAL);
    }
    override(beans);
    Assert.isTrue(
        acknowledges || !properties.ackMode.isManual(),
        "the ack mode is "
            + properties.ackMode
            + ", but the method has no Acknowledgment parameter");
    for (ListenerMethod method : methods) {
      Assert.isTrue(
          !method.isAsync() || (method.takesAcknowledgment() && properties.ackMode.isManual()),
          "with @Async, a message would be acknowledged before the method '"
              + method.getMethod().getName()
              + "' runs: set concurrency instead, return a CompletableFuture, or take an"
              + " Acknowledgment and use a manual ack mode");
    }
  }

  private void override(BeanFactory beans) {
    ContainerProperties to = container.properties;
    set("ackMode", listener.ackMode(), AckMode.class, to::setAckMode);
    set("concurrency", listener.concurrency(), Integer.class, to::setConcurrency);
    set("autoStartup", listener.autoStartup(), Boolean.class, to::setAutoStartup);
    set("maxPollRecords", listener.maxPollRecords(), Integer.class, to::setMaxPollRecords);
    set("shutdownTimeout", listener.shutdownTimeout(), Duration.class, to::setShutdownTimeout);
    set("skipUndecodable", listener.skipUndecodable(), Boolean.class, to::setSkipUndecodable);
    queue("prefetch", listener.prefetch(), Integer.class, QueueConsumer.Builder::prefetch);
    queue("ackTimeout", listener.ackTimeout(), Duration.class, QueueConsumer.Builder::ackTimeout);
    stream(
        "maxPollInterval",
        listener.maxPollInterval(),
        Duration.class,
        GroupConsumer.Builder::pollInterval);
    if (listener.queue()) {
      queue("start", listener.start(), Position.Edge.class, QueueConsumer.Builder::start);
    } else {
      stream("start", listener.start(), Position.Edge.class, GroupConsumer.Builder::start);
    }
    attributes
        .resolve(listener.errorHandler())
        .ifPresent(name -> to.setErrorHandler(beans.getBean(name, MqErrorHandler.class)));
    attributes
        .resolve(listener.filter())
        .ifPresent(name -> to.setRecordFilter(beans.getBean(name, MqRecordFilter.class)));
  }

  private <T> void set(String name, String text, Class<T> type, Consumer<T> setter) {
    attributes.attribute(name, text, type).ifPresent(setter);
  }

  private <T> void queue(
      String name, String text, Class<T> type, BiConsumer<QueueConsumer.Builder, T> setter) {
    T value = attributes.attribute(name, text, type).orElse(null);
    if (value != null) {
      Assert.isTrue(listener.queue(), name + " needs queue = true");
      // A throwaway builder checks the value now, because the listener may start much later.
      setter.accept(container.client.newQueueConsumer(""), value);
      container.properties.customizeQueue(builder -> setter.accept(builder, value));
    }
  }

  private <T> void stream(
      String name, String text, Class<T> type, BiConsumer<GroupConsumer.Builder, T> setter) {
    T value = attributes.attribute(name, text, type).orElse(null);
    if (value != null) {
      Assert.isTrue(!listener.queue(), name + " applies only to consumer groups: remove it");
      setter.accept(container.client.newGroupConsumer(""), value);
      container.properties.customizeStream(builder -> setter.accept(builder, value));
    }
  }
}

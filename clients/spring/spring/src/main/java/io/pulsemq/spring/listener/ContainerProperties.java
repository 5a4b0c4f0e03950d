package io.pulsemq.spring.listener;

import io.micrometer.observation.ObservationRegistry;
import io.pulsemq.consumer.GroupConsumer;
import io.pulsemq.consumer.RebalanceListener;
import io.pulsemq.queue.QueueConsumer;
import io.pulsemq.spring.AckMode;
import java.time.Duration;
import java.util.function.Consumer;
import org.springframework.util.Assert;

/** The settings of containers. Each container has a copy of its factory's. */
public final class ContainerProperties implements Cloneable {
  String group = "";
  String instanceId = "";
  int concurrency = 1;
  int maxPollRecords = 500;
  AckMode ackMode = AckMode.BATCH;
  boolean autoStartup = true;
  boolean missingTopicsFatal;
  Duration shutdownTimeout = Duration.ofSeconds(20);
  MqErrorHandler errorHandler = new DefaultErrorHandler();
  RebalanceListener rebalanceListener = new RebalanceListener() {};
  ObservationRegistry observationRegistry = ObservationRegistry.NOOP;
  Consumer<GroupConsumer.Builder> streamCustomizer = builder -> {};
  Consumer<QueueConsumer.Builder> queueCustomizer = builder -> {};

  ContainerProperties() {}

  /** The group of listeners that name none. */
  public void setGroup(String group) {
    this.group = group;
  }

  /** Makes the members of stream groups static; listener id and thread number are appended. */
  public void setInstanceId(String instanceId) {
    this.instanceId = instanceId;
  }

  /** The threads of a container; 1 by default. */
  public void setConcurrency(int count) {
    Assert.isTrue(count > 0, "concurrency is " + count + ": it has to be at least 1");
    concurrency = count;
  }

  /** The records of a poll, and so of a batch; 500 by default. */
  public void setMaxPollRecords(int count) {
    Assert.isTrue(count > 0, "maxPollRecords is " + count + ": it has to be at least 1");
    maxPollRecords = count;
  }

  /** BATCH by default. */
  public void setAckMode(AckMode ackMode) {
    this.ackMode = ackMode;
  }

  /** Whether containers start with the application, as they do by default. */
  public void setAutoStartup(boolean autoStartup) {
    this.autoStartup = autoStartup;
  }

  /** Whether a missing topic fails the start. By default it is logged, and read once it exists. */
  public void setMissingTopicsFatal(boolean fatal) {
    missingTopicsFatal = fatal;
  }

  /** How long a stop waits for listeners before it interrupts them; 20 seconds by default. */
  public void setShutdownTimeout(Duration timeout) {
    Assert.isTrue(
        !timeout.isNegative(), "shutdownTimeout is " + timeout + ": it may not be negative");
    shutdownTimeout = timeout;
  }

  /** A {@link DefaultErrorHandler} by default. */
  public void setErrorHandler(MqErrorHandler handler) {
    errorHandler = handler;
  }

  /** Hears of the partitions of stream groups. */
  public void setRebalanceListener(RebalanceListener listener) {
    rebalanceListener = listener;
  }

  /** Times and traces each call of a listener. */
  public void setObservationRegistry(ObservationRegistry registry) {
    observationRegistry = registry;
  }

  /** Adds settings for the members of stream groups. */
  public void customizeStream(Consumer<GroupConsumer.Builder> more) {
    streamCustomizer = streamCustomizer.andThen(more);
  }

  /** Adds settings for the members of queue groups. */
  public void customizeQueue(Consumer<QueueConsumer.Builder> more) {
    queueCustomizer = queueCustomizer.andThen(more);
  }

  @Override
  public ContainerProperties clone() {
    try {
      return (ContainerProperties) super.clone();
    } catch (CloneNotSupportedException e) {
      throw new AssertionError(e);
    }
  }
}

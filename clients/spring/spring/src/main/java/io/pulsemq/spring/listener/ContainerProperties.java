package io.pulsemq.spring.listener;

import io.micrometer.observation.ObservationRegistry;
import io.pulsemq.consumer.GroupConsumer;
import io.pulsemq.consumer.RebalanceListener;
import io.pulsemq.queue.QueueConsumer;
import io.pulsemq.spring.AckMode;
import io.pulsemq.spring.MqTemplate;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.Executor;
import java.util.function.Consumer;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;
import org.springframework.messaging.handler.invocation.HandlerMethodArgumentResolver;
import org.springframework.util.Assert;
import org.springframework.validation.Validator;

/** The settings of a listener container. Each container gets a copy of its factory's settings. */
public final class ContainerProperties implements Cloneable {
  String group = "";
  String instanceId = "";
  int concurrency = 1;
  int maxPollRecords = 500;
  boolean maxPollRecordsSet;
  AckMode ackMode = AckMode.BATCH;
  boolean autoStartup = true;
  boolean missingTopicsFatal;
  Duration shutdownTimeout = Duration.ofSeconds(20);
  MqErrorHandler errorHandler = new DefaultErrorHandler();
  RebalanceListener rebalanceListener = new RebalanceListener() {};
  ObservationRegistry observationRegistry = ObservationRegistry.NOOP;
  Consumer<GroupConsumer.Builder> streamCustomizer = builder -> {};
  Consumer<QueueConsumer.Builder> queueCustomizer = builder -> {};
  boolean skipUndecodable;
  List<HandlerMethodArgumentResolver> argumentResolvers = List.of();
  @Nullable Executor taskExecutor;
  @Nullable MqRecordFilter recordFilter;
  @Nullable Validator validator;
  @Nullable MqTemplate replyTemplate;

  ContainerProperties() {}

  /** Sets the default group for listeners. */
  public void setGroup(String group) {
    this.group = group;
  }

  /**
   * Sets the instance ID for static membership in consumer groups. The listener ID and thread
   * number are appended to it.
   */
  public void setInstanceId(String instanceId) {
    this.instanceId = instanceId;
  }

  /** Sets the number of threads per container. The default is 1. */
  public void setConcurrency(int count) {
    Assert.isTrue(count > 0, "concurrency is " + count + ": must be at least 1");
    concurrency = count;
  }

  /**
   * Sets the maximum number of messages per poll or batch. The default is 500. Unless you set it, a
   * consumer group's batches start at 100 messages, and grow while they fit a rebalance.
   */
  public void setMaxPollRecords(int count) {
    Assert.isTrue(count > 0, "maxPollRecords is " + count + ": must be at least 1");
    maxPollRecords = count;
    maxPollRecordsSet = true;
  }

  /** Sets the ack mode. The default is {@code BATCH}. */
  public void setAckMode(AckMode ackMode) {
    this.ackMode = ackMode;
  }

  /** Sets whether containers start with the application. The default is true. */
  public void setAutoStartup(boolean autoStartup) {
    this.autoStartup = autoStartup;
  }

  /**
   * Sets whether a missing topic fails startup. By default, the container logs a warning and reads
   * the topic once it exists.
   */
  public void setMissingTopicsFatal(boolean fatal) {
    missingTopicsFatal = fatal;
  }

  /**
   * Sets how long to wait for listeners at shutdown before interrupting them. The default is 20
   * seconds.
   */
  public void setShutdownTimeout(Duration timeout) {
    Assert.isTrue(
        !timeout.isNegative(), "shutdownTimeout is " + timeout + ": must not be negative");
    shutdownTimeout = timeout;
  }

  /** Returns how long to wait for listeners at shutdown. */
  public Duration getShutdownTimeout() {
    return shutdownTimeout;
  }

  /** Sets the error handler. The default is a {@link DefaultErrorHandler}. */
  public void setErrorHandler(MqErrorHandler handler) {
    errorHandler = handler;
  }

  /**
   * Sets whether a listener skips a message that it cannot deserialize or validate, if the topic
   * has no dead-letter topic. By default, the message is retried until it can be read.
   */
  public void setSkipUndecodable(boolean skip) {
    skipUndecodable = skip;
  }

  /**
   * Sets the executor for listener threads, such as a {@code VirtualThreadTaskExecutor}. Each
   * container occupies {@code concurrency} of its threads until it stops. By default, a container
   * creates platform threads.
   */
  public void setTaskExecutor(Executor executor) {
    taskExecutor = executor;
  }

  /**
   * Adds a resolver for listener parameters, which takes precedence over the built-in ones. It gets
   * a message with the raw bytes. A batch is a message whose payload is a list of such messages.
   * Add resolvers to the factory's settings, before listeners are registered.
   */
  public void addArgumentResolver(HandlerMethodArgumentResolver resolver) {
    argumentResolvers = Stream.concat(argumentResolvers.stream(), Stream.of(resolver)).toList();
  }

  /** Sets a filter for the messages that listeners receive. By default, they receive all. */
  public void setRecordFilter(MqRecordFilter filter) {
    recordFilter = filter;
  }

  /** Sets the validator for {@code @Valid} payloads. The default is the primary validator bean. */
  public void setValidator(Validator validator) {
    this.validator = validator;
  }

  /** Sets the template for {@code @SendTo} results. The default is the primary template bean. */
  public void setReplyTemplate(MqTemplate template) {
    replyTemplate = template;
  }

  /** Sets the listener for partition assignments in consumer groups. */
  public void setRebalanceListener(RebalanceListener listener) {
    rebalanceListener = listener;
  }

  /** Sets the registry used to time and trace listener calls. */
  public void setObservationRegistry(ObservationRegistry registry) {
    observationRegistry = registry;
  }

  /** Adds a customizer for the consumers in consumer groups. */
  public void customizeStream(Consumer<GroupConsumer.Builder> more) {
    streamCustomizer = streamCustomizer.andThen(more);
  }

  /** Adds a customizer for the workers in queue groups. */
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

package io.pulsemq.spring;

import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.spring.listener.MqErrorHandler;
import io.pulsemq.spring.listener.MqListenerContainerFactory;
import io.pulsemq.spring.listener.MqRecordFilter;
import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.springframework.aot.hint.annotation.Reflective;

/**
 * Marks a method of a bean as a message listener. String attributes can contain {@code
 * ${placeholders}} and {@code #{expressions}}, in which {@code __listener} is the bean. An empty
 * attribute uses the container factory's setting.
 *
 * <p>The method can take these parameters in any order: the payload (optionally with
 * {@code @Payload}), {@code Message<T>}, {@link ConsumerRecord}, {@code @Header}, {@code @Headers}
 * and {@link Acknowledgment}. A payload with {@code @Valid} is validated.
 *
 * <p>The method returns {@code void}, or has {@code @SendTo} with the topics for its result. It can
 * also return a future or a {@code Mono}, or be a Kotlin {@code suspend} function. The message is
 * then acknowledged when the work completes.
 *
 * <p>On a class, this annotation passes each message to one of its {@link MqHandler} methods.
 *
 * <p>An {@code @Async} listener must return a future or take an {@link Acknowledgment}.
 */
@Target({ElementType.METHOD, ElementType.TYPE, ElementType.ANNOTATION_TYPE})
@Retention(RetentionPolicy.RUNTIME)
@Documented
@Reflective(MqListenerReflectiveProcessor.class)
public @interface MqListener {
  /** The topics to read. An entry can be a comma-separated list. */
  String[] topic() default {};

  /** An RE2 regular expression. Topics whose whole name matches it are also read. */
  String topicPattern() default "";

  /** The name of the consumer group or queue group. */
  String group() default "";

  /** Whether to use a queue group, where each message is a job that is retried individually. */
  boolean queue() default false;

  /**
   * Whether the method receives batches. If so, every parameter except the acknowledgment is a
   * {@code List}.
   */
  boolean batch() default false;

  /**
   * The container's ID in the registry. The default is {@code beanName.methodName}, followed by
   * {@code -2}, {@code -3} and so on for more overloads or bean instances. On a class, the default
   * is the bean name.
   */
  String id() default "";

  /**
   * The number of threads. In a consumer group, each thread is a consumer with its own partitions.
   */
  String concurrency() default "";

  /**
   * The name of an {@link AckMode}. The default is manual if the method takes an acknowledgment.
   */
  String ackMode() default "";

  /** Whether the listener starts with the application. */
  String autoStartup() default "";

  /** The maximum number of messages per poll or batch. */
  String maxPollRecords() default "";

  /** In a queue group, the maximum number of unacknowledged jobs from each broker. */
  String prefetch() default "";

  /** In a queue group, the lease duration, such as {@code 30s}. */
  String ackTimeout() default "";

  /** In a consumer group, the maximum time between polls, such as {@code 10m}. */
  String maxPollInterval() default "";

  /** Where a new group starts: {@code earliest} or {@code latest}. */
  String start() default "";

  /** How long to wait for running calls at shutdown, such as {@code 1m}. */
  String shutdownTimeout() default "";

  /** Whether to skip messages that can be neither read nor dead-lettered. */
  String skipUndecodable() default "";

  /** The name of an {@link MqRecordFilter} bean. */
  String filter() default "";

  /**
   * On a class, the header that selects an {@link MqHandler}. The default is {@link
   * MqHeaders#TYPE}, followed by spring-kafka's {@code __TypeId__}.
   */
  String typeHeader() default "";

  /** The name of an {@link MqErrorHandler} bean. */
  String errorHandler() default "";

  /** The name of an {@link MqListenerContainerFactory} bean. */
  String containerFactory() default MqListenerContainerFactory.DEFAULT_BEAN_NAME;
}

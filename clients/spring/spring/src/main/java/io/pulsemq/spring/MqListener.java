package io.pulsemq.spring;

import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.spring.listener.MqErrorHandler;
import io.pulsemq.spring.listener.MqListenerContainerFactory;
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
 * <p>The method returns {@code void}, or has {@code @SendTo} with the topics for its result.
 *
 * <p>An {@code @Async} listener must take an {@link Acknowledgment}, or startup fails.
 */
@Target({ElementType.METHOD, ElementType.ANNOTATION_TYPE})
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
   * {@code -2}, {@code -3} and so on for more overloads or bean instances.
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

  /** The name of an {@link MqErrorHandler} bean. */
  String errorHandler() default "";

  /** The name of an {@link MqListenerContainerFactory} bean. */
  String containerFactory() default MqListenerContainerFactory.DEFAULT_BEAN_NAME;
}

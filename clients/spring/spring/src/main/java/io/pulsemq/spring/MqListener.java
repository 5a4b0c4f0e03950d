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
 * Calls a {@code void} method of a singleton for the records of topics. Texts may hold {@code
 * ${placeholders}} and {@code #{expressions}}; an empty one takes the container factory's setting.
 *
 * <p>Parameters, in any order: the payload (optionally with {@code @Payload}), {@code Message<T>},
 * {@link ConsumerRecord}, {@code @Header}, {@code @Headers} and {@link Acknowledgment}.
 */
@Target({ElementType.METHOD, ElementType.ANNOTATION_TYPE})
@Retention(RetentionPolicy.RUNTIME)
@Documented
@Reflective(MqListenerReflectiveProcessor.class)
public @interface MqListener {
  /** The topics; an entry may name several, with commas. */
  String[] topic() default {};

  /** Also the topics whose whole name matches this expression, in RE2's syntax. */
  String topicPattern() default "";

  /** The group. */
  String group() default "";

  /** Makes it a queue group: records are jobs, retried one by one and in no order. */
  boolean queue() default false;

  /** Takes many records at a time: each parameter but the acknowledgment is a {@code List}. */
  boolean batch() default false;

  /** The container's name in the registry; {@code beanName.methodName} by default. */
  String id() default "";

  /** The number of threads. In a stream group each is a member with partitions of its own. */
  String concurrency() default "";

  /** The name of an {@link AckMode}. A method that takes an acknowledgment is manual by default. */
  String ackMode() default "";

  /** Whether it starts with the application. */
  String autoStartup() default "";

  /** The name of an {@link MqErrorHandler} bean. */
  String errorHandler() default "";

  /** The name of an {@link MqListenerContainerFactory} bean. */
  String containerFactory() default MqListenerContainerFactory.DEFAULT_BEAN_NAME;
}

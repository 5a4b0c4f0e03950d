package io.pulsemq.spring;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.springframework.aot.hint.annotation.Reflective;

/**
 * Marks a method that handles one type of message, in a class that has {@link MqListener}. It can
 * have the same parameters and results as a listener method.
 *
 * <p>A message's type name comes from its type header, or from its JSON if the payload class has
 * {@code @JsonTypeInfo}. The name only selects a handler. It is never used to load a class.
 */
@Target({ElementType.METHOD, ElementType.ANNOTATION_TYPE})
@Retention(RetentionPolicy.RUNTIME)
@Documented
@Reflective(MqListenerReflectiveProcessor.class)
public @interface MqHandler {
  /**
   * The type names to handle. The default is the payload class's Jackson type names, simple name
   * and fully qualified name.
   */
  String[] type() default {};

  /** Whether the method receives the messages that match no other handler. */
  boolean isDefault() default false;
}

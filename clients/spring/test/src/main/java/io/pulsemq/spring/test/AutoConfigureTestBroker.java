package io.pulsemq.spring.test;

import io.pulsemq.test.TestBroker;
import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Inherited;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.springframework.context.annotation.Import;

/** Starts a {@link TestBroker} bean and connects to it, overriding the connection properties. */
@Target(ElementType.TYPE)
@Retention(RetentionPolicy.RUNTIME)
@Documented
@Inherited
@Import(TestBrokerConfiguration.class)
public @interface AutoConfigureTestBroker {
  /**
   * Topics to create before the application starts, with the broker's defaults. List only those
   * that the application doesn't declare. Placeholders are resolved.
   */
  String[] topics() default {};

  /** Broker settings, as {@code key=value} pairs from docs/CONFIG.md. Placeholders are resolved. */
  String[] settings() default {};

  /** The number of nodes. An application that asks for three replicas needs three. */
  int nodes() default 1;
}

package io.pulsemq.spring.boot;

import io.pulsemq.MqClient;
import io.pulsemq.producer.Producer;
import io.pulsemq.spring.listener.ContainerProperties;

/**
 * A callback for settings that have no property. Beans of this type run after the properties are
 * applied.
 */
public interface MqCustomizer {
  /** Customizes the client. */
  default void customize(MqClient.Builder client) {}

  /** Customizes the template's producer. */
  default void customize(Producer.Builder producer) {}

  /** Customizes the default container factory. */
  default void customize(ContainerProperties containers) {}
}

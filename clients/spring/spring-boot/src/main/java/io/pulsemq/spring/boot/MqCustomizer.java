package io.pulsemq.spring.boot;

import io.pulsemq.MqClient;
import io.pulsemq.producer.Producer;
import io.pulsemq.spring.listener.ContainerProperties;

/** Beans of this type set what the properties do not, after those were applied. */
public interface MqCustomizer {
  /** Changes the client. */
  default void customize(MqClient.Builder client) {}

  /** Changes the template's producer. */
  default void customize(Producer.Builder producer) {}

  /** Changes the default container factory. */
  default void customize(ContainerProperties containers) {}
}

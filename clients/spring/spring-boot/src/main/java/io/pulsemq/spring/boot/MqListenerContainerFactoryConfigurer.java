package io.pulsemq.spring.boot;

import io.pulsemq.spring.listener.MqListenerContainerFactory;

/** A bean that gives your own container factory the settings of the auto-configured one. */
@FunctionalInterface
public interface MqListenerContainerFactoryConfigurer {
  /**
   * Applies the {@code mq.consumer} and {@code mq.listener} properties, and the application's error
   * handler, rebalance listener, observation registry and {@link MqCustomizer} beans.
   */
  void configure(MqListenerContainerFactory factory);
}

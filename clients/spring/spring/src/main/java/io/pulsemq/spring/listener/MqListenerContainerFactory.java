package io.pulsemq.spring.listener;

import io.pulsemq.MqClient;
import io.pulsemq.spring.convert.MqMessageConverter;

/** Makes containers that share a client, a converter and their settings. */
public class MqListenerContainerFactory {
  /** The bean that listeners take unless they name another. */
  public static final String DEFAULT_BEAN_NAME = "mqListenerContainerFactory";

  final MqMessageConverter converter;
  private final MqClient client;
  private final ContainerProperties properties = new ContainerProperties();

  /** Begins with the default settings. */
  public MqListenerContainerFactory(MqClient client, MqMessageConverter converter) {
    this.client = client;
    this.converter = converter;
  }

  /** The settings of the containers to come. */
  public ContainerProperties getContainerProperties() {
    return properties;
  }

  /** Makes a container, which is not started. */
  public MqListenerContainer createContainer(MqListenerEndpoint endpoint) {
    return endpoint.queue()
        ? new QueueListenerContainer(client, endpoint, properties.clone())
        : new StreamListenerContainer(client, endpoint, properties.clone());
  }
}

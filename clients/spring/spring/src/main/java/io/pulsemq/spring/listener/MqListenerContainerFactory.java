package io.pulsemq.spring.listener;

import io.pulsemq.MqClient;
import io.pulsemq.internal.PayloadConverter;
import io.pulsemq.spring.convert.MqMessageConverter;
import java.util.List;

/** A factory for containers that share a client, a converter and default settings. */
public class MqListenerContainerFactory {
  /** The name of the factory bean that listeners use by default. */
  public static final String DEFAULT_BEAN_NAME = "mqListenerContainerFactory";

  final MqMessageConverter converter;
  private final MqClient client;
  private final ContainerProperties properties = new ContainerProperties();

  /** Creates a factory with the default settings. */
  public MqListenerContainerFactory(MqClient client, MqMessageConverter converter) {
    this.client = client;
    this.converter = converter;
  }

  /** Returns the settings that new containers copy. */
  public ContainerProperties getContainerProperties() {
    return properties;
  }

  /** Tells requesters that a {@code @SendTo} method expects the converter's format. */
  void addResponder(List<String> topics, ListenerMethod method) {
    // The payload class is Object if the method reads the record itself. A separate reply template
    // may write another format.
    if (method.payloadClass() != Object.class
        && properties.replyTemplate == null
        && client.admin().payloads().serializer() instanceof PayloadConverter shared) {
      for (String topic : topics) {
        shared.addResponder(topic, method.payloadClass(), method.resultType().toClass(), converter);
      }
    }
  }

  /** Creates a container without starting it. */
  public MqListenerContainer createContainer(MqListenerEndpoint endpoint) {
    return endpoint.queue()
        ? new QueueListenerContainer(client, endpoint, properties.clone())
        : new StreamListenerContainer(client, endpoint, properties.clone());
  }
}

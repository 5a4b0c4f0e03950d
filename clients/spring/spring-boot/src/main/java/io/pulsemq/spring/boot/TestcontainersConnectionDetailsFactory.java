package io.pulsemq.spring.boot;

import org.springframework.boot.testcontainers.service.connection.ContainerConnectionDetailsFactory;
import org.springframework.boot.testcontainers.service.connection.ContainerConnectionSource;
import org.testcontainers.containers.Container;

/** Connects to a broker's container that has {@code @ServiceConnection}. */
final class TestcontainersConnectionDetailsFactory
    extends ContainerConnectionDetailsFactory<Container<?>, MqContainerConnectionDetails> {
  TestcontainersConnectionDetailsFactory() {
    super(BrokerImage.NAMES);
  }

  @Override
  protected MqContainerConnectionDetails getContainerConnectionDetails(
      ContainerConnectionSource<Container<?>> source) {
    return new Details(source);
  }

  private static final class Details extends ContainerConnectionDetails<Container<?>>
      implements MqContainerConnectionDetails {
    Details(ContainerConnectionSource<Container<?>> source) {
      super(source);
    }

    @Override
    public String getAddress() {
      Container<?> broker = getContainer();
      return BrokerImage.address(broker.getHost(), broker.getEnvMap(), broker::getMappedPort)
          .orElseThrow(
              () ->
                  new IllegalStateException(
                      "the PulseMQ container exposes no client port: call withExposedPorts(9090)"));
    }
  }
}

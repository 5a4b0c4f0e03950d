package io.pulsemq.spring.boot;

import org.jspecify.annotations.Nullable;
import org.springframework.boot.docker.compose.core.RunningService;
import org.springframework.boot.docker.compose.service.connection.DockerComposeConnectionDetailsFactory;
import org.springframework.boot.docker.compose.service.connection.DockerComposeConnectionSource;

/** Finds brokers among the Docker Compose services. */
final class ComposeConnectionDetailsFactory
    extends DockerComposeConnectionDetailsFactory<MqContainerConnectionDetails> {
  ComposeConnectionDetailsFactory() {
    super(BrokerImage.NAMES.toArray(String[]::new));
  }

  /** Skips a service that publishes no client port, because the image also runs pulsectl. */
  @Override
  @SuppressWarnings("removal") // Spring Boot 3.5 lacks getTcp, which replaces ConnectionPorts.get.
  protected @Nullable MqContainerConnectionDetails getDockerComposeConnectionDetails(
      DockerComposeConnectionSource source) {
    RunningService service = source.getRunningService();
    return BrokerImage.address(service.host(), service.env(), service.ports()::get)
        .map(Details::new)
        .orElse(null);
  }

  private record Details(String getAddress) implements MqContainerConnectionDetails {}
}

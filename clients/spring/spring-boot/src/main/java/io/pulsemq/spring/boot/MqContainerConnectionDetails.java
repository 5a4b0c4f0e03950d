package io.pulsemq.spring.boot;

import org.springframework.boot.autoconfigure.service.connection.ConnectionDetails;

/**
 * A broker that Docker Compose or Testcontainers runs. Beans of this type replace {@code
 * mq.bootstrap-servers}. Credentials and TLS settings still come from the properties.
 */
public interface MqContainerConnectionDetails extends ConnectionDetails {
  /** Returns the host and the mapped port, as {@code host:port}. */
  String getAddress();
}

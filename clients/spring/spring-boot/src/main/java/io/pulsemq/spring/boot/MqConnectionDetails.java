package io.pulsemq.spring.boot;

import io.pulsemq.Credentials;
import java.util.List;
import org.jspecify.annotations.Nullable;
import org.springframework.boot.autoconfigure.service.connection.ConnectionDetails;
import org.springframework.boot.ssl.SslBundle;

/**
 * The broker addresses and credentials. A bean of this type overrides the corresponding properties.
 */
public interface MqConnectionDetails extends ConnectionDetails {
  /** Returns the addresses of the bootstrap brokers. */
  List<String> getBootstrapServers();

  /** Returns the value for {@link io.pulsemq.MqClient.Builder#portMapped}. */
  default boolean isPortMapped() {
    return false;
  }

  /** Returns the credentials to authenticate with, or null for none. */
  default @Nullable Credentials getCredentials() {
    return null;
  }

  /**
   * Returns the SSL bundle, or null for none. This is called for each new connection, so reloaded
   * certificates take effect.
   */
  default @Nullable SslBundle getSslBundle() {
    return null;
  }
}

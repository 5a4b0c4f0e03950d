package io.pulsemq.spring.boot;

import io.pulsemq.Credentials;
import java.util.List;
import org.jspecify.annotations.Nullable;
import org.springframework.boot.autoconfigure.service.connection.ConnectionDetails;
import org.springframework.boot.ssl.SslBundle;

/** Where the brokers are and how to log in. A bean of this type replaces those properties. */
public interface MqConnectionDetails extends ConnectionDetails {
  /** The brokers to begin with. */
  List<String> getBootstrapServers();

  /** What to log in with, if anything. */
  default @Nullable Credentials getCredentials() {
    return null;
  }

  /** The bundle for TLS, if any. It is asked for at each connection, so that reloads apply. */
  default @Nullable SslBundle getSslBundle() {
    return null;
  }
}

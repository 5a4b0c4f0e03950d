package io.pulsemq.internal;

import io.pulsemq.Credentials;
import java.net.InetAddress;
import java.util.Optional;

/** Keeps a bearer token from leaving this machine unencrypted. */
public final class PlaintextToken {
  private PlaintextToken() {}

  /** Returns why the client must not connect to the address, if its token would be exposed. */
  public static Optional<String> objection(ClientSettings settings, Address address) {
    if (!(settings.credentials() instanceof Credentials.Token)
        || settings.tls() != null
        || settings.allowPlaintextToken()
        || isLoopback(address.host())) {
      return Optional.empty();
    }
    return Optional.of(
        "the bearer token would be sent unencrypted to "
            + address
            + ": use mqs://, or set allowPlaintextToken");
  }

  private static boolean isLoopback(String host) {
    try {
      return host.equalsIgnoreCase("localhost") || InetAddress.ofLiteral(host).isLoopbackAddress();
    } catch (IllegalArgumentException notALiteral) {
      return false;
    }
  }
}

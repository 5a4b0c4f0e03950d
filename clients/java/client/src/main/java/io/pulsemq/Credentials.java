package io.pulsemq;

import java.util.function.Supplier;

/**
 * The credentials that a client authenticates with. Client certificates are set through TLS
 * instead.
 */
public sealed interface Credentials {
  /**
   * Returns credentials for SCRAM-SHA-256 authentication. The password is never sent to the broker.
   */
  static Credentials user(String name, String secret) {
    return new User(name, secret);
  }

  /**
   * Returns credentials for an OIDC bearer token. The client calls the provider for each new
   * connection, and again before a token expires.
   */
  static Credentials token(Supplier<String> provider) {
    return new Token(provider);
  }

  /** A user name and password. */
  record User(String name, String secret) implements Credentials {
    @Override
    public String toString() {
      return "user " + name;
    }
  }

  /** A provider of bearer tokens. */
  record Token(Supplier<String> provider) implements Credentials {}
}

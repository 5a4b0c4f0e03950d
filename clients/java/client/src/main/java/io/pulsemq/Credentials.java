package io.pulsemq;

import java.util.function.Supplier;

/** What a client logs in with. A client certificate is part of the SSLContext instead. */
public sealed interface Credentials {
  /** A user of the broker, by SCRAM-SHA-256: the secret itself is never sent. */
  static Credentials user(String name, String secret) {
    return new User(name, secret);
  }

  /** A token of an OIDC issuer. The provider is asked for each login, also before a token ends. */
  static Credentials token(Supplier<String> provider) {
    return new Token(provider);
  }

  /** A user's name and secret. */
  record User(String name, String secret) implements Credentials {
    @Override
    public String toString() {
      return "user " + name;
    }
  }

  /** A source of tokens. */
  record Token(Supplier<String> provider) implements Credentials {}
}

package io.pulsemq.internal;

import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.Credentials;
import io.pulsemq.Tls;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.function.Supplier;
import javax.net.ssl.SSLContext;
import org.junit.jupiter.api.Test;

/** These tests only call the check. They open no connection. */
class PlaintextTokenTest {
  private static final Credentials TOKEN = Credentials.token(() -> "token");
  private static final String REMOTE = "broker.invalid";

  private static Optional<String> objection(
      String host, Credentials credentials, boolean encrypted, boolean allowed) {
    Duration hour = Duration.ofHours(1);
    Supplier<SSLContext> tls = encrypted ? Tls::system : null;
    var settings =
        new ClientSettings(
            List.of(), false, "", hour, hour, hour, tls, credentials, allowed, null, null);
    return PlaintextToken.objection(settings, new Address(host, 9090));
  }

  @Test
  void onlyLoopbackGetsAnUnencryptedToken() {
    for (String host : List.of("localhost", "127.0.0.1", "127.8.9.1", "::1")) {
      assertThat(objection(host, TOKEN, false, false)).as(host).isEmpty();
    }
    for (String host : List.of(REMOTE, "192.0.2.1", "127.0.0.1.invalid", "localhost.invalid")) {
      assertThat(objection(host, TOKEN, false, false).orElse(""))
          .contains(host, "mqs://", "allowPlaintextToken");
    }
  }

  @Test
  void tlsTheOptionAndPasswordsPass() {
    assertThat(objection(REMOTE, TOKEN, true, false)).isEmpty();
    assertThat(objection(REMOTE, TOKEN, false, true)).isEmpty();
    assertThat(objection(REMOTE, Credentials.user("u", "p"), false, false)).isEmpty();
  }
}

package io.pulsemq.spring.boot;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.MqClient;
import io.pulsemq.admin.NewTopic;
import io.pulsemq.spring.MqTemplate;
import io.pulsemq.test.TestBroker;
import java.nio.file.Files;
import java.nio.file.Path;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.autoconfigure.ssl.SslAutoConfiguration;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;

/** Against a broker with TLS and logins. */
class SecurityTest {
  private static final String SECRET = "a-secret-for-this-test-only";
  @TempDir private static Path folder;
  @AutoClose private static TestBroker broker;

  private final ApplicationContextRunner runner =
      new ApplicationContextRunner()
          .withConfiguration(
              AutoConfigurations.of(MqAutoConfiguration.class, SslAutoConfiguration.class))
          .withPropertyValues(
              "mq.bootstrap-servers=" + broker.address(),
              "mq.connect-timeout=1m",
              "mq.security.enabled=true",
              "mq.ssl.bundle=mq",
              "spring.ssl.bundle.pem.mq.truststore.certificate=" + folder.resolve("ca.pem"));

  @BeforeAll
  static void startBroker() throws Exception {
    issue("localhost", "127.0.0.1");
    issue("app", "--client");
    broker =
        TestBroker.start(
            "tls.cert-file=" + folder.resolve("localhost.pem"),
            "tls.key-file=" + folder.resolve("localhost.key"),
            "tls.client-ca-file=" + folder.resolve("ca.pem"),
            "security.admin-file=" + Files.writeString(folder.resolve("admin"), "ops:" + SECRET));
  }

  private static void issue(String name, String more) throws Exception {
    Path pulsectl =
        Path.of(System.getenv().getOrDefault("PULSEMQ_BIN", "")).resolveSibling("pulsectl");
    assertThat(
            new ProcessBuilder(
                    pulsectl.toString(), "tls", "issue", name, more, "--dir", folder.toString())
                .start()
                .waitFor())
        .isZero();
  }

  @Test
  void aUserAuthenticatesOverTheSslBundle() {
    runner
        .withPropertyValues("mq.security.username=ops", "mq.security.password=" + SECRET)
        .withBean(NewTopic.class, () -> new NewTopic("orders", 1))
        .run(
            context -> {
              assertThat(context.getBean(MqTemplate.class).send("orders", "a").join().offset())
                  .isZero();
              assertThat(context.getBean(MqProperties.class).toString()).doesNotContain(SECRET);
            });
  }

  @Test
  void theBundlesCertificateAuthenticates() {
    runner
        .withPropertyValues(
            "spring.ssl.bundle.pem.mq.keystore.certificate=" + folder.resolve("app.pem"),
            "spring.ssl.bundle.pem.mq.keystore.private-key=" + folder.resolve("app.key"))
        .run(
            context ->
                assertThatThrownBy(
                        () -> context.getBean(MqClient.class).admin().createTopic("t", 1))
                    .hasMessageContainingAll("NOT_ALLOWED", "cert:app"));
  }

  @ParameterizedTest
  @CsvSource({
    "mq.security.username=ops mq.security.password=wrong, UNAUTHENTICATED: wrong user name or"
        + " password",
    "mq.security.username=, UNAUTHENTICATED",
    "mq.security.token-file=absent, cannot read mq.security.token-file",
    "mq.ssl.bundle=, trusted certificate",
    "mq.security.enabled=false, mqs://"
  })
  void refusalsFailTheStart(String properties, String cause) {
    runner
        .withPropertyValues(properties.split(" "))
        .run(context -> assertThat(context).getFailure().hasMessageContaining(cause));
  }
}

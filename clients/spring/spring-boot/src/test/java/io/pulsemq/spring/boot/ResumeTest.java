package io.pulsemq.spring.boot;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.pulsemq.Credentials;
import io.pulsemq.MqClient;
import io.pulsemq.internal.Backoff;
import io.pulsemq.spring.MqListener;
import io.pulsemq.spring.listener.MqListenerRegistry;
import io.pulsemq.test.TestBroker;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.security.KeyPair;
import java.security.KeyPairGenerator;
import java.security.Signature;
import java.security.interfaces.RSAPublicKey;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.logging.Logger;
import java.util.logging.SimpleFormatter;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.context.ApplicationContext;

/** Listeners resume when a permission or a token returns, also across a broker restart. */
class ResumeTest {
  private static final String PASSWORD = "a-password-for-this-test-only";

  /** The broker never contacts the issuer, because it reads the keys from a file. */
  private static final String ISSUER = "https://127.0.0.1/issuer";

  private static final List<String> GROUPS = List.of("single", "batch", "queue");

  private final Logger logger = Logger.getLogger(Backoff.class.getName());
  private final List<String> log = new CopyOnWriteArrayList<>();
  private final Listeners listeners = new Listeners();
  @TempDir private Path directory;
  private TestBroker broker;
  private KeyPair keys;

  static class Listeners {
    final Set<String> seen = ConcurrentHashMap.newKeySet();

    @MqListener(topic = "t", group = "single")
    void single(String text) {
      seen.add("single " + text);
    }

    @MqListener(topic = "t", group = "batch", batch = true)
    void batch(List<String> texts) {
      texts.forEach(text -> seen.add("batch " + text));
    }

    @MqListener(topic = "t", group = "queue", queue = true)
    void queue(String text) {
      seen.add("queue " + text);
    }
  }

  @BeforeEach
  void startBroker() throws Exception {
    logger.setFilter(line -> log.add(new SimpleFormatter().formatMessage(line)));
    var generator = KeyPairGenerator.getInstance("RSA");
    generator.initialize(2048);
    keys = generator.generateKeyPair();
    String modulus = base64(((RSAPublicKey) keys.getPublic()).getModulus().toByteArray());
    String keySet = json("{'keys':[{'kty':'RSA','kid':'k','e':'AQAB','n':'%s'}]}", modulus);
    broker =
        TestBroker.start(
            "security.admin-file=" + write("admin", "ops:" + PASSWORD),
            "oidc.issuer=" + ISSUER,
            "oidc.audience=mq",
            "oidc.keys-file=" + write("keys", keySet));
    pulsectl("topic create t --partitions 1");
  }

  @AfterEach
  void stopBroker() {
    logger.setFilter(null);
    broker.close();
  }

  @Test
  void listenersResumeWhenAPermissionReturns() throws Exception {
    pulsectl("grant consume t --to token:app");
    application()
        .run(
            context -> {
              awaitDenied(context);
              pulsectl("grant join * --to token:app");
              awaitWorking(context, "joined");

              pulsectl("revoke consume t --from token:app");
              awaitDenied(context);
              pulsectl("grant consume t --to token:app");
              awaitWorking(context, "granted");

              pulsectl("revoke consume t --as * --from token:app");
              broker.restart();
              awaitDenied(context);
              pulsectl("grant consume t --as * --to token:app");
              awaitWorking(context, "restarted");
            });
  }

  @Test
  void listenersResumeWhenATokenReturns() throws Exception {
    pulsectl("grant consume t --as * --to token:app");
    application()
        .run(
            context -> {
              awaitWorking(context, "first");

              writeToken(-60);
              broker.restart();
              awaitRejected();
              send("restarted");
              eventually(
                  () -> {
                    writeToken(5);
                    return allReceived("restarted") && allLogged("resumed");
                  });

              log.clear();
              awaitRejected(); // The last short-lived token expires.
              writeToken(3600);
              awaitWorking(context, "renewed");
            });
  }

  private ApplicationContextRunner application() throws Exception {
    return new ApplicationContextRunner()
        .withConfiguration(AutoConfigurations.of(MqAutoConfiguration.class))
        .withBean(Listeners.class, () -> listeners)
        .withPropertyValues(
            "mq.bootstrap-servers=" + broker.address(),
            "mq.connect-timeout=1m",
            "mq.security.token-file=" + writeToken(3600));
  }

  private void awaitDenied(ApplicationContext context) {
    for (var container : context.getBean(MqListenerRegistry.class).getListenerContainers()) {
      eventually(() -> container.getFailure().toString().contains("NOT_ALLOWED"));
      assertThat(container.isRunning()).isTrue();
    }
    assertThat(health(context)).isEqualTo("DOWN");
  }

  private void awaitRejected() {
    eventually(() -> allLogged("UNAUTHENTICATED"));
  }

  /** The health check has to recover without a new message. */
  private void awaitWorking(ApplicationContext context, String text) {
    eventually(() -> health(context).equals("UP"));
    send(text);
    eventually(() -> allReceived(text));
  }

  private boolean allLogged(String start) {
    String lines = log.stream().filter(line -> line.startsWith(start)).toList().toString();
    return GROUPS.stream().allMatch(group -> lines.contains("requests for group '" + group + "'"));
  }

  private boolean allReceived(String text) {
    return GROUPS.stream().allMatch(group -> listeners.seen.contains(group + " " + text));
  }

  private static String health(ApplicationContext context) {
    return context.getBean(MqHealthIndicator.class).health().getStatus().getCode();
  }

  private static void eventually(Callable<Boolean> condition) {
    await().atMost(Duration.ofMinutes(2)).until(condition);
  }

  private void send(String text) {
    var builder = MqClient.builder(broker.address()).connectTimeout(Duration.ofMinutes(1));
    try (MqClient operator = builder.credentials(Credentials.user("ops", PASSWORD)).connect()) {
      operator.producer("t").send(text).join();
    }
  }

  private void pulsectl(String arguments) throws Exception {
    Path program =
        Path.of(System.getenv().getOrDefault("PULSEMQ_BIN", "")).resolveSibling("pulsectl");
    List<String> command = new ArrayList<>(List.of(program.toString()));
    command.addAll(List.of(arguments.split(" ")));
    command.addAll(List.of("--brokers", broker.address(), "--user", "ops"));
    command.add("--secret-file=" + write("password", PASSWORD));
    Process process = new ProcessBuilder(command).redirectErrorStream(true).start();
    String output = new String(process.getInputStream().readAllBytes(), UTF_8);
    assertThat(process.waitFor()).as(output).isZero();
  }

  private Path writeToken(int lifetimeSeconds) throws Exception {
    long expiry = Instant.now().getEpochSecond() + lifetimeSeconds;
    String header = json("{'alg':'RS256','kid':'k'}");
    String claims = json("{'iss':'%s','aud':'mq','sub':'app','exp':%s}", ISSUER, expiry);
    String content = base64(header.getBytes(UTF_8)) + "." + base64(claims.getBytes(UTF_8));
    var signer = Signature.getInstance("SHA256withRSA");
    signer.initSign(keys.getPrivate());
    signer.update(content.getBytes(UTF_8));
    return write("token", content + "." + base64(signer.sign()));
  }

  private Path write(String name, String text) throws IOException {
    Path draft = Files.writeString(directory.resolve("draft"), text);
    return Files.move(draft, directory.resolve(name), StandardCopyOption.ATOMIC_MOVE);
  }

  private static String json(String template, Object... values) {
    return template.replace('\'', '"').formatted(values);
  }

  private static String base64(byte[] bytes) {
    return Base64.getUrlEncoder().withoutPadding().encodeToString(bytes);
  }
}

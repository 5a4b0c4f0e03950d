package io.pulsemq.comparison;

import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.MqClient;
import io.pulsemq.producer.Producer;
import io.pulsemq.test.TestBroker;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.BindException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Path;
import java.time.Duration;
import java.util.UUID;
import java.util.concurrent.ThreadLocalRandom;

/** The broker that all tests share. Both of its client ports work with and without TLS. */
final class Broker {
  static final Duration PATIENCE = Duration.ofMinutes(2);
  static final Path CERTIFICATES = issueCertificates();
  static final int KAFKA_PORT = freePort();
  static final String ADDRESS =
      TestBroker.start(
              "kafka.port=" + KAFKA_PORT,
              "tls.mode=optional",
              "tls.cert-file=" + CERTIFICATES.resolve("localhost.pem"),
              "tls.key-file=" + CERTIFICATES.resolve("localhost.key"))
          .address();
  static final MqClient CLIENT = MqClient.builder(ADDRESS).connectTimeout(PATIENCE).connect();
  static final Producer PRODUCER = CLIENT.newProducer().build();

  private Broker() {}

  /** Returns a directory with a new CA and a certificate for the broker. */
  static Path issueCertificates() {
    Path directory = Path.of("target", "tls-" + UUID.randomUUID()).toAbsolutePath();
    Path pulsectl =
        Path.of(System.getenv().getOrDefault("PULSEMQ_BIN", "")).resolveSibling("pulsectl");
    var command =
        new ProcessBuilder(
            pulsectl.toString(), "tls", "issue", "localhost", "127.0.0.1", "--dir=" + directory);
    try {
      assertThat(command.start().onExit().join().exitValue()).isZero();
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
    return directory;
  }

  /** Picks a port above those of test brokers and below the ephemeral range. */
  private static int freePort() {
    while (true) {
      int port = ThreadLocalRandom.current().nextInt(32_000, 32_768);
      try (var socket = new ServerSocket(port, 1, InetAddress.getByName("127.0.0.1"))) {
        return socket.getLocalPort();
      } catch (BindException expected) {
        // Try another.
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
    }
  }
}

package io.pulsemq;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Path;
import java.time.Duration;
import org.junit.jupiter.api.Test;

class ExitReportTest {
  /** Sends a message from a shutdown hook, as a listener does that finishes after SIGTERM. */
  static class Application {
    public static void main(String[] arguments) {
      Runnable shutdown =
          () -> {
            MqClient client = MqClient.builder(arguments[0]).build();
            client.producer("orders").send("unsent");
            client.close(Duration.ZERO);
          };
      Runtime.getRuntime().addShutdownHook(new Thread(shutdown));
    }
  }

  @Test
  void aSendThatFailsAtExitIsReportedWithoutALogger() throws IOException {
    String java = Path.of(System.getProperty("java.home"), "bin", "java").toString();
    try (var silent = new ServerSocket(0, 1, InetAddress.getByName("127.0.0.1"))) {
      Process application =
          new ProcessBuilder(
                  java,
                  "-cp",
                  System.getProperty("java.class.path"),
                  Application.class.getName(),
                  "127.0.0.1:" + silent.getLocalPort())
              .redirectErrorStream(true)
              .start();
      assertThat(new String(application.getInputStream().readAllBytes(), UTF_8))
          .contains("messages may not have been stored (count: 1)");
    }
  }
}

package io.pulsemq;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.producer.Producer;
import io.pulsemq.test.TestBroker;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.locks.LockSupport;
import java.util.logging.Logger;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests the README's shutdown hooks, with a handler that is running when the JVM exits. */
class ShutdownHookTest extends GroupFixture {
  private static final int SENDS = 50;

  /** Its arguments are the broker, the topic, the kind of consumer, an action and its broker. */
  static class Application {
    public static void main(String[] arguments) throws Exception {
      String topic = arguments[1];
      String action = arguments[3];
      MqClient client = MqClient.connect(arguments[0]);
      MqClient sender = MqClient.builder(arguments[4]).build();
      Producer producer =
          sender.newProducer().topic(topic + ".out").partitioner(Application::slowly).build();
      Logger root = Logger.getLogger("");
      root.getHandlers();
      var started = new CountDownLatch(1);
      Interceptor.Step work =
          () -> {
            if (action.equals("send-twice")) {
              producer.send("installs the producer's own hook");
            }
            started.countDown();
            // The JDK's own hook removes the handlers.
            await(() -> root.getHandlers().length == 0 && producer.bufferedBytes() == 0);
            await(() -> !action.equals("hang") && !isRunning("pulsemq-exit"));
            for (int i = 0; i < SENDS; i++) {
              producer.send("key" + i, "late");
            }
          };
      // A close waits for the handler's sends, which a silent broker never stores.
      Duration draining = arguments[4].equals(arguments[0]) ? TIMEOUT : Duration.ofSeconds(5);
      Duration timeout = action.equals("hang") ? Duration.ofMillis(500) : draining;
      if (arguments[2].equals("queue")) {
        var worker = client.queueConsumer(topic, topic);
        Runtime.getRuntime().addShutdownHook(new Thread(() -> worker.close(timeout)));
        start(() -> worker.handle(job -> work.run()));
      } else {
        var group = client.newGroupConsumer(topic).topics(topic).concurrency(2).build();
        Runtime.getRuntime().addShutdownHook(new Thread(() -> group.close(timeout)));
        start(() -> group.handle(record -> work.run()));
      }
      started.await();
      System.exit(0);
    }

    /** Makes the sends take longer than the consumer's close. */
    private static int slowly(byte[] key, int partitions) {
      LockSupport.parkNanos(Duration.ofMillis(20).toNanos());
      return 0;
    }

    private static boolean isRunning(String name) {
      return Thread.getAllStackTraces().keySet().stream()
          .anyMatch(thread -> thread.getName().equals(name));
    }
  }

  /** Runs the application, and returns its output. */
  private String run(TestBroker broker, String kind, String action, String target)
      throws IOException {
    send(0, "job");
    Process application =
        new ProcessBuilder(
                Path.of(System.getProperty("java.home"), "bin", "java").toString(),
                "-XX:TieredStopAtLevel=1",
                "-cp",
                System.getProperty("java.class.path"),
                Application.class.getName(),
                broker.address(),
                topic,
                kind,
                action,
                target)
            .redirectErrorStream(true)
            .start();
    return new String(application.getInputStream().readAllBytes(), UTF_8);
  }

  @ParameterizedTest
  @CsvSource({"queue,send", "queue,send-twice", "group,send", "group,send-twice"})
  void theSendsOfADrainingHandlerAreStored(String kind, String action, TestBroker broker)
      throws IOException {
    client.admin().createTopic(topic + ".out", 2);
    assertThat(run(broker, kind, action, broker.address())).doesNotContain("pulsemq:");
    assertThat(broker.messages(topic + ".out"))
        .filteredOn(message -> "late".equals(message.text()))
        .hasSize(SENDS);
  }

  @ParameterizedTest
  @ValueSource(strings = {"queue", "group"})
  void theLostSendsOfADrainingHandlerAreReportedOnce(String kind, TestBroker broker)
      throws IOException {
    try (var silent = new ServerSocket(0, 1, InetAddress.getByName("127.0.0.1"))) {
      assertThat(run(broker, kind, "send", "127.0.0.1:" + silent.getLocalPort()))
          .containsOnlyOnce("messages may not have been stored (count: " + SENDS + ")");
    }
  }

  @ParameterizedTest
  @CsvSource({"queue,close timed out", "group,closing before its messages were processed"})
  void anAbandonedHandlerIsReported(String kind, String warning, TestBroker broker)
      throws IOException {
    assertThat(run(broker, kind, "hang", broker.address())).contains(warning);
  }
}

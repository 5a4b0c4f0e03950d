package io.pulsemq;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.producer.Partitioner;
import io.pulsemq.producer.Producer;
import io.pulsemq.test.TestApplication;
import io.pulsemq.test.TestBroker;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.time.Duration;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.FutureTask;
import java.util.logging.Logger;
import org.jspecify.annotations.Nullable;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** Application code that throws, blocks or is interrupted must not lose messages. */
class ApplicationCodeTest {
  private static final Duration PATIENCE = Duration.ofMinutes(2);
  @AutoClose private static final TestBroker BROKER = TestBroker.start();

  @AutoClose private final MqClient client = MqClient.connect(BROKER.address());
  private final String topic = UUID.randomUUID().toString();

  @BeforeEach
  void createTopic() {
    client.admin().createTopic(topic, 1);
  }

  @Test
  void aFailingInterceptorSkipsNothing() {
    client.producer(topic).send("one").join();
    Interceptor failing =
        new Interceptor() {
          @Override
          public void onReceive(ConsumerRecord record, @Nullable String group) {
            throw new IllegalStateException("a bug in a meter");
          }
        };
    try (MqClient other = MqClient.builder(BROKER.address()).interceptor(failing).connect()) {
      assertThat(other.groupConsumer(topic, topic).poll(1, PATIENCE)).hasSize(1);
      assertThat(other.consumer(topic, Position.EARLIEST).poll(1, PATIENCE)).hasSize(1);
      assertThat(other.queueConsumer(topic + "-q", topic).poll(1, PATIENCE)).hasSize(1);
    }
  }

  @Test
  void aFailedSendIsLoggedBeforeFlushReturns() {
    List<String> lines = new CopyOnWriteArrayList<>();
    Logger logger = Logger.getLogger(Producer.class.getName());
    logger.setFilter(line -> lines.add(line.getMessage()));
    try (Producer producer = client.producer("missing")) {
      producer.send("one");
      producer.flush();
      assertThat(lines).singleElement().asString().contains("UNKNOWN_TOPIC", "was not stored");
    } finally {
      logger.setFilter(null);
    }
  }

  @Test
  void aDroppedAttributeHeaderIsLoggedOnce() {
    List<String> lines = new CopyOnWriteArrayList<>();
    Logger logger = Logger.getLogger(Producer.class.getName());
    logger.setFilter(line -> lines.add(line.getMessage()));
    try (Producer producer = client.producer(topic)) {
      producer.send(producer.toRecord("set").withHeader("mq-priority", "1").withPriority(1));
      producer.send(producer.toRecord("one").withHeader("mq-id", "1"));
      producer.send(producer.toRecord("two").withHeader("mq-id", "2"));
      assertThat(lines).singleElement().asString().contains("mq-id", "withId");
    } finally {
      logger.setFilter(null);
    }
  }

  static class Unclosed {
    public static void main(String[] args) {
      MqClient.builder(args[0]).build().producer(args[1]).send("last words");
    }
  }

  @Test
  @SuppressWarnings("try")
  void aProducerThatIsNeverClosedFlushesAtExit() {
    try (var application = TestApplication.start(Unclosed.class, BROKER.address(), topic)) {
      assertThat(client.consumer(topic, Position.EARLIEST).poll(1, PATIENCE)).hasSize(1);
    }
  }

  @Test
  void aPartitionerThatThrowsAnErrorFailsOnlyItsMessage() {
    Partitioner broken =
        (key, count) -> {
          throw new AssertionError("a bug");
        };
    Producer producer = client.newProducer().topic(topic).partitioner(broken).build();
    assertThatThrownBy(producer.send("key", "one")::join).hasMessageContaining("a bug");
    assertThat(producer.send("two")).succeedsWithin(PATIENCE);
  }

  @Test
  void closeFlushesOnAnInterruptedThread() {
    Producer producer = client.producer(topic);
    var result = producer.send("one");
    Thread.currentThread().interrupt();
    producer.close(PATIENCE);
    assertThat(Thread.interrupted()).isTrue();
    assertThat(result).isCompleted();
  }

  @Test
  void aCallbackCannotWaitForAnotherSend() {
    Producer producer = client.producer(topic);
    Thread caller = Thread.currentThread();
    CompletableFuture<Boolean> ranOnCaller;
    do {
      // A callback runs on the caller's thread if the send has already completed.
      ranOnCaller =
          producer
              .send("first")
              .thenApply(
                  first -> {
                    producer.send("second").thenApply(second -> second).join();
                    return Thread.currentThread() == caller;
                  });
    } while (ranOnCaller.exceptionally(failure -> false).join());
    assertThatThrownBy(ranOnCaller::join).hasMessageContaining("would deadlock");
    assertThat(producer.send("third")).succeedsWithin(PATIENCE);
  }

  @Test
  void connectRetries() throws IOException {
    try (var server = new ServerSocket(0, 1, InetAddress.getByName("127.0.0.1"))) {
      server.setSoTimeout((int) PATIENCE.toMillis());
      var builder = MqClient.builder("127.0.0.1:" + server.getLocalPort()).startupTimeout(PATIENCE);
      var connecting = new FutureTask<MqClient>(builder::connect);
      new Thread(connecting).start();
      server.accept().close();
      server.accept().close();
      assertThat(connecting.isDone()).isFalse();
      connecting.cancel(true);
    }
  }
}

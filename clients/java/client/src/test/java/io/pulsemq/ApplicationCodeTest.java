package io.pulsemq;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.producer.Partitioner;
import io.pulsemq.producer.Producer;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.queue.QueueConsumer;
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
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;
import java.util.logging.Logger;
import java.util.stream.IntStream;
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
      assertThatThrownBy(producer::flush).hasMessageContaining("1 send has failed");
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
      producer.send(producer.toRecord("one").withHeader("mq-expires-at", "1"));
      producer.send(producer.toRecord("two").withHeader("mq-expires-at", "2"));
      assertThat(lines).singleElement().asString().contains("mq-expires-at", "withTtl");
    } finally {
      logger.setFilter(null);
    }
  }

  @Test
  void anIdInAHeaderIsRejectedButAMessageWithOneCanBeCopied() {
    ProducerRecord record = ProducerRecord.of(topic, "one").withId("1");
    assertThatThrownBy(() -> record.withHeader("mq-id", "1")).hasMessageContaining("withId");
    client.producer(topic).send(record).join();
    ConsumerRecord received = client.consumer(topic, Position.EARLIEST).iterator().next();
    assertThat(ProducerRecord.copyOf(topic, received).headers()).isEmpty();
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
  void aBlockedPartitionerDelaysOnlyItsTopic() {
    client.admin().createTopic(topic + "-other", 1);
    var blocker = new Blocker();
    Producer producer = client.newProducer().topic(topic).partitioner(blocker).build();
    var first = producer.send("key", "one");
    blocker.entered.join();
    var second = producer.send("two");
    assertThat(producer.send(ProducerRecord.of(topic + "-other", "v"))).succeedsWithin(PATIENCE);
    blocker.released.complete(null);
    assertThat(List.of(first.join().offset(), second.join().offset())).containsExactly(0L, 1L);
  }

  @Test
  void aSendTimesOutWhileItsPartitionerIsBlocked() {
    var blocker = new Blocker();
    Producer producer =
        client.newProducer().partitioner(blocker).deliveryTimeout(Duration.ofMillis(300)).build();
    assertThat(producer.send(ProducerRecord.of(topic, "v").withKey("key")))
        .failsWithin(PATIENCE)
        .withThrowableThat()
        .withMessageContaining("timed out");
    blocker.released.complete(null);
  }

  @Test
  void aBlockedSendCallbackDelaysOnlyLaterCallbacks() {
    Producer producer = client.newProducer().topic(topic).bufferBytes(1000).build();
    var blocker = Blocker.on(() -> producer.send("first"));
    List<Integer> called = new CopyOnWriteArrayList<>();
    IntStream.range(0, 3).forEach(i -> producer.send("next").thenRun(() -> called.add(i)));
    for (int i = 0; i < 10; i++) {
      assertThat(producer.send(new byte[400]).thenApply(stored -> stored)).succeedsWithin(PATIENCE);
    }
    assertThat(called).isEmpty();
    blocker.released.complete(null);
    producer.flush();
    assertThat(called).containsExactly(0, 1, 2);
  }

  @Test
  void aBlockedAckCallbackDelaysOnlyLaterCallbacks() {
    Producer producer = client.producer(topic);
    QueueConsumer worker = client.queueConsumer(topic, topic);
    Supplier<CompletableFuture<Void>> ackOne =
        () -> {
          producer.send("job");
          return worker.poll(1, PATIENCE).get(0).ack();
        };
    var blocker = Blocker.on(ackOne);
    CompletableFuture<Void> later = ackOne.get();
    assertThat(ackOne.get()).succeedsWithin(PATIENCE);
    assertThat(later).isNotDone();
    blocker.released.complete(null);
    assertThat(later).succeedsWithin(PATIENCE);
  }

  /** Application code that blocks until the test releases it. */
  private static final class Blocker implements Partitioner {
    final CompletableFuture<Void> entered = new CompletableFuture<>();
    final CompletableFuture<Void> released = new CompletableFuture<>();

    /** Blocks the client's thread in a callback. One that runs on the caller's does not count. */
    static Blocker on(Supplier<? extends CompletableFuture<?>> operation) {
      var blocker = new Blocker();
      Thread caller = Thread.currentThread();
      while (!blocker.entered.isDone()) {
        Runnable callback =
            () -> {
              if (Thread.currentThread() != caller) {
                blocker.block();
              }
            };
        CompletableFuture.anyOf(operation.get().thenRun(callback), blocker.entered).join();
      }
      return blocker;
    }

    @Override
    public int partition(byte[] key, int partitions) {
      block();
      return 0;
    }

    void block() {
      entered.complete(null);
      released.orTimeout(2 * PATIENCE.toSeconds(), TimeUnit.SECONDS).join();
    }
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

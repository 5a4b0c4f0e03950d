package io.pulsemq;

import io.pulsemq.admin.GroupOffset;
import io.pulsemq.consumer.GroupConsumer;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.test.TestBroker;
import io.pulsemq.test.TestBrokerExtension;
import java.time.Duration;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.function.BooleanSupplier;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;

/** A client, and a topic with two partitions whose group has the same name. */
@Timeout(60)
@ExtendWith(TestBrokerExtension.class)
abstract class GroupFixture {
  static final Duration TIMEOUT = Duration.ofSeconds(30);

  final String topic = UUID.randomUUID().toString();
  final Warnings warnings = new Warnings();
  MqClient client;

  @BeforeEach
  void connect(TestBroker broker) {
    client = MqClient.connect(broker.address());
    client.admin().createTopic(topic, 2);
  }

  @AfterEach
  void disconnect() {
    warnings.close();
    client.close();
  }

  GroupConsumer.Builder group() {
    return client.newGroupConsumer(topic).topics(topic).commitInterval(Duration.ofMillis(20));
  }

  void send(int partition, String... values) {
    var producer = client.producer(topic);
    for (String value : values) {
      producer.send(ProducerRecord.of(topic, value).withPartition(partition)).join();
    }
  }

  /** Returns the committed offset, or 0 if there is none. */
  long committed(int partition) {
    return client.admin().groupOffsets(topic).stream()
        .filter(offset -> offset.partition().number() == partition)
        .mapToLong(GroupOffset::committed)
        .reduce(0, Math::max);
  }

  static void await(BooleanSupplier condition) throws InterruptedException {
    while (!condition.getAsBoolean()) {
      Thread.sleep(10);
    }
  }

  /** Runs a step on a new thread. */
  static CompletableFuture<Void> start(Interceptor.Step step) {
    var result = new CompletableFuture<Void>();
    Runnable run =
        () -> {
          try {
            step.run();
            result.complete(null);
          } catch (Exception | Error e) {
            result.completeExceptionally(e);
          }
        };
    new Thread(run).start();
    return result;
  }
}

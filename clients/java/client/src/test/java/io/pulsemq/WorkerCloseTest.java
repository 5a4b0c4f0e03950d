package io.pulsemq;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.admin.NewTopic;
import io.pulsemq.queue.QueueConsumer;
import io.pulsemq.test.TestBroker;
import io.pulsemq.test.TestBrokerExtension;
import java.time.Duration;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

@ExtendWith(TestBrokerExtension.class)
class WorkerCloseTest {
  private final String topic = UUID.randomUUID().toString();
  private MqClient client;
  private QueueConsumer worker;

  @BeforeEach
  void sendAJob(TestBroker broker) {
    client = MqClient.connect(broker.address());
    client.admin().createQueue(new NewTopic(topic, 1).with("queue.backoff.ms", "1"), topic);
    client.producer(topic).send("job").join();
    worker = client.queueConsumer(topic, topic);
  }

  @AfterEach
  void close() {
    client.close();
  }

  private int nextAttempt() {
    return client.queueConsumer(topic, topic).poll(1, Duration.ofMinutes(2)).get(0).attempt();
  }

  /** This is what a shutdown hook does when a job throws and its thread calls System.exit. */
  @Test
  void aJobThatEndsTheLoopOfALiveThreadUsesAnAttempt() {
    worker.iterator().next();
    CompletableFuture.runAsync(() -> worker.close(Duration.ZERO), task -> new Thread(task).start())
        .join();
    assertThat(nextAttempt()).isEqualTo(2);
  }

  /** This is what try-with-resources does when a job throws. */
  @Test
  void aJobThatEndsTheLoopUsesAnAttempt() {
    worker.iterator().next();
    worker.close();
    assertThat(nextAttempt()).isEqualTo(2);
  }

  @Test
  void aClosingWorkerRetriesAnAckBeyondTheRequestTimeout() {
    Duration timeout = Duration.ofSeconds(2);
    try (var broker = TestBroker.start();
        var patient = MqClient.connect(broker.address());
        var hasty = MqClient.builder(broker.address()).requestTimeout(timeout).build()) {
      patient.admin().createQueue(topic);
      patient.producer(topic).send("job").join();
      QueueConsumer closing = hasty.queueConsumer(topic, topic);
      var job = closing.poll(1, Duration.ofMinutes(2)).getFirst();
      broker.kill();
      var ack = job.ack();
      closing.close(timeout.multipliedBy(3));
      assertThatThrownBy(ack::join).hasMessageContaining("the consumer is closed");
    }
  }

  @Test
  void aJobThatEndsItsThreadUsesAnAttempt() throws InterruptedException {
    var loop = new Thread(() -> worker.iterator().next());
    loop.start();
    loop.join();
    worker.close(Duration.ZERO);
    assertThat(nextAttempt()).isEqualTo(2);
  }
}

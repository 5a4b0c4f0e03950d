package io.pulsemq;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.producer.Producer;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.queue.QueueMessage;
import io.pulsemq.test.SentMessage;
import io.pulsemq.test.TestBroker;
import io.pulsemq.test.TestBrokerExtension;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;

class TestControlsTest {
  @RegisterExtension
  static final TestBrokerExtension BROKER =
      TestBrokerExtension.withSettings("memory.limit=512MiB").withTopics("events", "orders");

  @Test
  void aQueueIsIdleOnlyWhileItsJobWaitsForARetry(TestBroker broker) {
    try (MqClient client = MqClient.connect(broker.address())) {
      assertBusy(broker, "misspelled", "not idle");
      client.admin().createQueue("jobs");
      client.producer("jobs").send("job").join();
      assertBusy(broker, "jobs", "1 ready, 0 running");
      try (var worker = client.queueConsumer("jobs", "jobs")) {
        QueueMessage job = worker.poll(1, Duration.ofMinutes(1)).get(0);
        assertBusy(broker, "jobs", "0 ready, 1 running");
        job.nack(Duration.ofHours(1)).join();
      }
    }
    broker.restart();
    broker.awaitIdle("jobs");
    assertThat(broker.retryNow("jobs")).isEqualTo(1);
    assertBusy(broker, "jobs", "1 ready, 0 running");
  }

  @Test
  void aConsumerGroupIsIdleWithoutLag(TestBroker broker) {
    try (MqClient client = MqClient.connect(broker.address());
        var consumer = client.groupConsumer("billing", "orders")) {
      client.producer("orders").send("first").join();
      assertThat(consumer.poll(1, Duration.ofMinutes(1))).hasSize(1);
      consumer.commit();
      broker.awaitIdle("billing");
      client.producer("orders").send("second").join();
      assertBusy(broker, "billing", "lag 1");
    }
  }

  @Test
  void messagesAreComplete(TestBroker broker) {
    String text = "{\"é\": [\\, <\n\t\0>]} 😀";
    byte[] large = new byte[70_000];
    Arrays.fill(large, (byte) -1);
    try (MqClient client = MqClient.connect(broker.address())) {
      Producer producer = client.producer("events");
      producer.send(ProducerRecord.of("events", large).withKey(new byte[] {-2}));
      producer.send(ProducerRecord.of("events", (byte[]) null).withHeader("kind", "null"));
      for (int i = 0; i < 1000; i++) {
        producer.send("", text);
      }
      producer.flush();
    }
    List<SentMessage> messages = broker.messages("events");
    assertThat(messages).hasSize(1002);
    assertThat(messages.get(0).value()).isEqualTo(large);
    assertThat(messages.get(0).key()).containsExactly(-2);
    assertThat(messages.get(1).text()).isNull();
    assertThat(messages.get(1).header("kind")).isEqualTo("null");
    assertThat(messages.get(1001).keyText()).isEmpty();
    assertThat(messages.get(1001).text()).isEqualTo(text);
    assertThatThrownBy(() -> broker.messages("absent")).hasMessageContaining("absent");
  }

  private static void assertBusy(TestBroker broker, String group, String reason) {
    assertThatThrownBy(() -> broker.awaitIdle(group, Duration.ZERO))
        .isInstanceOf(AssertionError.class)
        .hasMessageContaining(reason);
  }
}

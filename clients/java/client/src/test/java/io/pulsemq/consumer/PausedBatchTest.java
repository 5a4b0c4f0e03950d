package io.pulsemq.consumer;

import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.MqClient;
import io.pulsemq.Partition;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.test.TestBroker;
import io.pulsemq.test.TestBrokerExtension;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;

/** Tests which decoded batches survive a pause. */
@Timeout(60)
@ExtendWith(TestBrokerExtension.class)
class PausedBatchTest {
  private static final Duration TIMEOUT = Duration.ofSeconds(30);

  @Test
  void onlyTheBatchThatWasReadLastStaysDecoded(TestBroker broker) {
    try (MqClient client = MqClient.connect(broker.address())) {
      GroupConsumer consumer = withTwoBatchesOfThree(client);
      Partition first = consumer.poll(1, TIMEOUT).get(0).partition();
      var decoded = consumer.fetcher.cursor(first).decoded;
      consumer.pause(first);
      assertThat(consumer.fetcher.cursor(first).decoded).isNotNull().isSameAs(decoded);

      Partition second = consumer.poll(1, TIMEOUT).get(0).partition();
      consumer.resume(first);
      consumer.pause(second);
      consumer.pause(first);
      assertThat(consumer.fetcher.cursor(first).decoded).isNull();
      assertThat(consumer.fetcher.cursor(second).decoded).hasSize(2);

      for (Partition partition : List.of(first, second)) {
        consumer.resume(partition);
        assertThat(consumer.poll(9, TIMEOUT)).map(ConsumerRecord::offset).containsExactly(1L, 2L);
      }
    }
  }

  /** The records that are put back form one batch for each partition, however they were stored. */
  private static GroupConsumer withTwoBatchesOfThree(MqClient client) {
    String topic = UUID.randomUUID().toString();
    client.admin().createTopic(topic, 2);
    var producer = client.producer(topic);
    for (int i = 0; i < 6; i++) {
      producer.send(ProducerRecord.of(topic, "v").withPartition(i % 2)).join();
    }
    GroupConsumer consumer = client.newGroupConsumer(topic).topics(topic).autoMark(false).build();
    List<ConsumerRecord> records = new ArrayList<>();
    while (records.size() < 6) {
      records.addAll(consumer.poll(6, TIMEOUT));
    }
    consumer.putBack(records);
    return consumer;
  }
}

package io.pulsemq;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.admin.GroupOffset;
import io.pulsemq.admin.NewTopic;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.consumer.GroupConsumer;
import io.pulsemq.consumer.RebalanceListener;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.test.TestBroker;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** An offline partition with uncommitted progress does not delay a consumer's other partitions. */
@Timeout(180)
class OfflinePartitionTest {
  private static final Duration LONG = Duration.ofMinutes(5);

  private final List<TestBroker> brokers = TestBroker.startCluster(3);

  @AfterEach
  void close() {
    brokers.forEach(TestBroker::close);
  }

  @Test
  void commitsAndRebalancesContinue() {
    String address = brokers.get(0).address();
    try (var setup = MqClient.builder(address).requestTimeout(LONG).connect();
        var client =
            MqClient.builder(address)
                .connectTimeout(LONG)
                .requestTimeout(Duration.ofSeconds(5))
                .connect()) {
      setup.admin().createTopic(new NewTopic("replicated", 1, 3, Map.of()));
      setup.admin().createTopic(new NewTopic("t", 3, 1, Map.of()));
      var producer = setup.producer("replicated");
      for (int i = 0; i < 6; i++) {
        producer.send(ProducerRecord.of("t", "v").withPartition(i % 3)).join();
      }
      producer.send(new byte[1]).join();
      GroupConsumer consumer =
          client
              .newGroupConsumer("g")
              .topics("t", "replicated")
              .autoMark(false)
              .commitInterval(LONG)
              .rebalanceTimeout(LONG)
              .listener(new IgnoresRevocations())
              .build();
      List<ConsumerRecord> records =
          Stream.generate(consumer.iterator()::next)
              .limit(7)
              .filter(record -> record.topic().equals("t"))
              .toList();
      consumer.poll(1, Duration.ZERO);

      brokers.get(2).kill();
      records.stream().filter(record -> record.offset() == 0).forEach(consumer::markProcessed);
      assertThatThrownBy(consumer::commitMarked).hasMessageContaining("timed out");
      assertThatThrownBy(consumer::commitMarked).hasMessageContaining("no connection");
      try (var other = setup.groupConsumer("g", "replicated")) {
        assertThat(other.poll(1, LONG)).hasSize(1);
      }
      records.forEach(consumer::markProcessed);
      assertThatThrownBy(consumer::commitMarked).hasMessageContaining("no connection");

      brokers.get(2).restart();
      for (Partition partition : setup.admin().partitions("t")) {
        producer.send(ProducerRecord.of("t", "v").withPartition(partition.number())).join();
      }
      assertThat(fullyCommitted(setup)).hasSize(2);
      // The new messages show that the consumer has found every leader.
      for (int seen = 0; seen < 3; ) {
        seen += consumer.poll(1, LONG).get(0).offset() == 2 ? 1 : 0;
      }
      consumer.commitMarked();
      assertThat(fullyCommitted(setup)).hasSize(3);
    }
  }

  /** Without a revoke callback, the rebalance would wait for the record that is never marked. */
  private static final class IgnoresRevocations implements RebalanceListener {
    @Override
    public void onRevoked(GroupConsumer consumer, Set<Partition> partitions) {}
  }

  private static List<GroupOffset> fullyCommitted(MqClient client) {
    return client.admin().groupOffsets("g").stream().filter(each -> each.committed() == 2).toList();
  }
}

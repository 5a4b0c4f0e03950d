package io.pulsemq;

import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.admin.NewTopic;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.consumer.GroupConsumer;
import io.pulsemq.producer.Producer;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.producer.SendResult;
import io.pulsemq.queue.QueueMessage;
import io.pulsemq.test.TestBroker;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/** Three real brokers, of which each is killed in turn: every leader and coordinator moves. */
class FailoverTest {
  private static final Duration PATIENCE = Duration.ofMinutes(3);
  private static final int PARTITIONS = 3;
  private static final int ROUND = 600;

  private final List<TestBroker> brokers = TestBroker.startCluster(3);

  @AfterEach
  void close() {
    brokers.forEach(TestBroker::close);
  }

  @Test
  void producerAndMembersFollowTheLeaders() {
    try (MqClient client =
        MqClient.builder(brokers.get(0).address()).requestTimeout(PATIENCE).connect()) {
      client.admin().createTopic(new NewTopic("t", PARTITIONS, 3, Map.of()));
      Producer producer = client.newProducer().batchRecords(5).deliveryTimeout(PATIENCE).build();
      GroupConsumer group = client.groupConsumer("stream", "t");
      Iterator<ConsumerRecord> stream =
          Stream.generate(group.iterator()::next).peek(group::ack).iterator();
      Iterator<QueueMessage> queue = client.queueConsumer("queue", "t").iterator();
      List<CompletableFuture<SendResult>> results = new ArrayList<>();
      Set<String> streamed = new HashSet<>();
      Set<String> queued = new HashSet<>();
      for (TestBroker broker : brokers) {
        int first = results.size();
        for (int i = first; i < first + ROUND; i++) {
          results.add(producer.send(ProducerRecord.of("t", "" + i).withPartition(i % PARTITIONS)));
        }
        while (streamed.size() == first) {
          streamed.add(stream.next().text());
        }
        broker.kill();
        for (int i = first; i < results.size(); i++) {
          assertThat(results.get(i).join().offset()).isEqualTo(i / PARTITIONS);
        }
        while (streamed.size() < results.size()) {
          streamed.add(stream.next().text());
        }
        while (queued.size() < results.size()) {
          QueueMessage job = queue.next();
          queued.add(job.text());
          job.ack();
        }
        broker.restart();
      }
    }
  }
}

package io.pulsemq;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.admin.NewTopic;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.consumer.GroupConsumer;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.protocol.Code;
import io.pulsemq.test.TestBroker;
import io.pulsemq.test.TestBrokerExtension;
import java.io.IOException;
import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;

@ExtendWith(TestBrokerExtension.class)
class TransactionTest {
  private final String topic = UUID.randomUUID().toString();
  private MqClient client;

  @BeforeEach
  void connect(TestBroker broker) {
    client = MqClient.connect(broker.address());
  }

  @AfterEach
  void close() {
    client.close();
  }

  private static ConsumerRecord next(GroupConsumer consumer) {
    return consumer.poll(1, Duration.ofMinutes(2)).get(0);
  }

  private static ConsumerRecord nextAcked(GroupConsumer consumer) {
    ConsumerRecord record = next(consumer);
    consumer.ack(record);
    return record;
  }

  private GroupConsumer consumerOfNumbers(int count) {
    client.transact(
        tx -> {
          for (int i = 0; i < count; i++) {
            tx.send(topic, i + " ".repeat(1000));
          }
        });
    return client.groupConsumer(topic, topic);
  }

  private void abort(GroupConsumer consumer, ConsumerRecord record) {
    var failure = new IOException("the disk is full");
    Transaction.Body<IOException> body =
        tx -> {
          tx.ack(consumer, record);
          throw failure;
        };
    assertThatThrownBy(() -> client.transact(body)).isSameAs(failure);
  }

  @Test
  void batchThatIsTooLargeForTheTopicIsSplitInOrder() {
    client.admin().createTopic(new NewTopic(topic, 1, 0, Map.of("max.message.bytes", "4096")));
    GroupConsumer consumer = consumerOfNumbers(11);
    for (int i = 0; i < 11; i++) {
      assertThat(nextAcked(consumer).text()).startsWith(i + " ");
    }
  }

  @Test
  void abortedMessageIsRedeliveredUntilItIsMarkedAsProcessed() {
    client.admin().createTopic(topic, 1);
    GroupConsumer consumer = consumerOfNumbers(2);
    abort(consumer, next(consumer));
    assertThatThrownBy(consumer::commit)
        .isInstanceOfSatisfying(
            MqException.class, e -> assertThat(e.code()).isEqualTo(Code.INVALID_TRANSACTION_STATE));
    ConsumerRecord again = next(consumer);
    assertThat(again.offset()).isZero();
    abort(consumer, again);
    consumer.markProcessed(again);
    assertThat(next(consumer).offset()).isOne();
  }

  @Test
  void nackOfAnAcknowledgedJobAbortsItsTransaction() {
    client.admin().createTopic(new NewTopic(topic, 1).with("queue.backoff.ms", "1"));
    client.producer(topic).send("job").join();
    var worker = client.queueConsumer(topic, topic);
    var job = worker.poll(1, Duration.ofMinutes(2)).get(0);
    Transaction.Body<RuntimeException> body =
        tx -> {
          tx.ack(job);
          job.nack().join();
        };
    assertThatThrownBy(() -> client.transact(body))
        .isInstanceOf(TransactionAbortedException.class)
        .hasMessageContaining("INVALID_TRANSACTION_STATE");
    assertThat(worker.poll(1, Duration.ofMinutes(2)).get(0).attempt()).isEqualTo(2);
  }

  @Test
  void newLoopDoesNotRepeatACommittedMessage() {
    client.admin().createTopic(topic, 1);
    GroupConsumer consumer = consumerOfNumbers(2);
    var failure = new IOException("after the commit");
    Handler<ConsumerRecord> handler =
        record -> {
          client.transact(tx -> tx.ack(consumer, record));
          throw failure;
        };
    assertThatThrownBy(() -> consumer.handle(handler)).isSameAs(failure);
    assertThat(consumer.iterator().next().offset()).isOne();
  }

  @Test
  @Timeout(120)
  void abortRewindsThePartitionsThatTheFunctionDidNotReach() {
    client.admin().createTopic(topic, 2);
    GroupConsumer consumer = client.groupConsumer(topic, topic);
    List<ConsumerRecord> polled = List.of();
    do {
      consumer.ack(polled);
      client.transact(
          tx -> {
            tx.send(ProducerRecord.of(topic, "a").withPartition(0));
            tx.send(ProducerRecord.of(topic, "b").withPartition(1));
          });
      polled = consumer.poll(100, Duration.ofMinutes(2));
    } while (polled.stream().map(ConsumerRecord::partition).distinct().count() < 2);

    abort(consumer, polled.get(0));
    Set<String> missing = new HashSet<>(polled.stream().map(Object::toString).toList());
    while (!missing.isEmpty()) {
      missing.remove(nextAcked(consumer).toString());
    }
  }

  @Test
  void abortDoesNotRepeatAMarkedMessageOfAnotherPartition() {
    client.admin().createTopic(topic, 2);
    GroupConsumer consumer = client.newGroupConsumer(topic).topics(topic).autoMark(false).build();
    client.transact(tx -> tx.send(ProducerRecord.of(topic, "marked").withPartition(0)));
    ConsumerRecord marked = next(consumer);
    client.transact(tx -> tx.send(ProducerRecord.of(topic, "aborted").withPartition(1)));
    abort(consumer, next(consumer));
    consumer.markProcessed(marked);
    client.transact(tx -> tx.send(ProducerRecord.of(topic, "new").withPartition(0)));
    assertThat(List.of(next(consumer).text(), next(consumer).text()))
        .containsExactlyInAnyOrder("aborted", "new");
  }
}

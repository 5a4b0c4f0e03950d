package io.pulsemq;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.consumer.GroupConsumer;
import io.pulsemq.consumer.PartitionException;
import io.pulsemq.consumer.RebalanceListener;
import io.pulsemq.producer.Producer;
import io.pulsemq.producer.SendResult;
import io.pulsemq.queue.QueueMessage;
import io.pulsemq.test.TestBroker;
import io.pulsemq.test.TestBrokerExtension;
import java.time.Duration;
import java.util.List;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.stream.Stream;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/** Tests that work is not silently lost or repeated when a consumer moves past it. */
@ExtendWith(TestBrokerExtension.class)
class UnfinishedTest {
  private static final Duration TIMEOUT = Duration.ofMinutes(2);

  private final String topic = UUID.randomUUID().toString();
  private final Partition partition = new Partition(topic, 0);
  private MqClient client;

  @BeforeEach
  void sendMessages(TestBroker broker) {
    client = MqClient.connect(broker.address());
    client.admin().createTopic(topic, 1);
    Producer producer = client.producer(topic);
    Stream.of("a", "b", "c").forEach(value -> producer.send(value).join());
  }

  @AfterEach
  void close() {
    client.close();
  }

  private void assertUnfinished(ThrowingCallable read, String advice) {
    assertThatThrownBy(read)
        .hasMessageContainingAll(partition + " offset 0 was not acked", advice)
        .isInstanceOfSatisfying(
            MqException.class,
            e -> {
              assertThat(e.kind()).isEqualTo(MqException.Kind.UNFINISHED);
              assertThat(e.temporary()).isFalse();
            });
  }

  @Test
  void aGroupLoopWithoutAnAckFailsAndGetsItsMessageAgain() {
    GroupConsumer consumer = client.groupConsumer(topic, topic);
    assertUnfinished(() -> consumer.forEach(record -> {}), "consumer.ack(record)");
    assertThat(consumer.poll(1, TIMEOUT).get(0).text()).isEqualTo("a");
    assertUnfinished(() -> consumer.poll(1, TIMEOUT), "autoMark(false)");
  }

  @Test
  void aWorkerLoopWithoutAnAckFailsAndNacksItsJob() {
    var worker = client.queueConsumer(topic, topic);
    assertUnfinished(() -> worker.forEach(job -> {}), "job.ack()");
    var jobs = Stream.generate(worker.iterator()::next).limit(3).peek(QueueMessage::ack);
    assertThat(jobs.map(job -> job.text() + job.attempt())).containsOnly("a2", "b1", "c1");
  }

  /** The first error has no backoff, and the next five have at least 10, 20, 40, 80 and 160 ms. */
  @Test
  void aGroupLoopThatCatchesTheErrorDoesNotSpin() {
    GroupConsumer consumer = client.groupConsumer(topic, topic);
    consumer.poll(1, TIMEOUT);
    long start = System.nanoTime();
    for (int i = 0; i < 6; i++) {
      assertUnfinished(() -> consumer.poll(1, TIMEOUT), "consumer.ack(record)");
      consumer.poll(1, TIMEOUT);
    }
    assertThat(Duration.ofNanos(System.nanoTime() - start)).isGreaterThan(Duration.ofMillis(310));
  }

  @Test
  void acksOfLaterMessagesDoNotEndThatBackoff() {
    GroupConsumer consumer = client.groupConsumer(topic, topic);
    Runnable ackAllButTheFirst =
        () -> {
          List<ConsumerRecord> records = consumer.poll(3, TIMEOUT);
          consumer.ack(records.subList(1, records.size()));
        };
    ackAllButTheFirst.run();
    long start = System.nanoTime();
    for (int i = 0; i < 8; i++) {
      assertUnfinished(() -> consumer.poll(3, TIMEOUT), "consumer.ack(record)");
      ackAllButTheFirst.run();
    }
    assertThat(Duration.ofNanos(System.nanoTime() - start)).isGreaterThan(Duration.ofMillis(1100));
  }

  @Test
  void aCommitAfterALoopHasThrownStoresItsAcksAndFailsOnce() {
    GroupConsumer consumer =
        client.newGroupConsumer(topic).topics(topic).commitInterval(Duration.ofHours(1)).build();
    Consumer<ConsumerRecord> work =
        record -> {
          if (record.offset() == 1) {
            throw new IllegalStateException("the work failed");
          }
          consumer.ack(record);
        };
    assertThatThrownBy(() -> consumer.forEach(work)).hasMessage("the work failed");
    assertThatThrownBy(consumer::commit).hasMessageContaining("offset 1 was not acked");
    assertThat(client.admin().groupOffsets(topic).getFirst().committed()).isOne();
    consumer.commit();
    assertThat(consumer.poll(1, TIMEOUT).getFirst().text()).isEqualTo("b");
  }

  @Test
  void anAckOfALostMessageDoesNotFinishTheOneAtItsOffset() {
    GroupConsumer consumer = client.groupConsumer(topic, topic);
    int epoch = consumer.poll(1, TIMEOUT).getFirst().leaderEpoch();
    var lost = new ConsumerRecord(partition, 0, epoch - 1, 0, null, null, List.of());
    consumer.ack(lost);
    consumer.markProcessed(lost);
    assertUnfinished(() -> consumer.poll(1, TIMEOUT), "consumer.ack(record)");
    consumer.poll(1, TIMEOUT);
    assertThatThrownBy(() -> client.transact(tx -> tx.ack(consumer, lost)))
        .hasMessageContaining("cannot acknowledge");
  }

  @Test
  void handlersDoNotStartAfterAnUnfinishedPoll() {
    GroupConsumer consumer = client.newGroupConsumer(topic).topics(topic).autoMark(false).build();
    consumer.poll(1, TIMEOUT);
    assertUnfinished(() -> consumer.handle(record -> {}), "consumer.ack(records)");
    assertThat(consumer.poll(1, TIMEOUT).get(0).text()).isEqualTo("a");
  }

  @Test
  void puttingMessagesBackKeepsEarlierOnesUnfinished() {
    GroupConsumer consumer = client.newGroupConsumer(topic).topics(topic).autoMark(false).build();
    consumer.poll(1, TIMEOUT);
    List<ConsumerRecord> second = consumer.poll(1, TIMEOUT);
    consumer.poll(1, TIMEOUT);
    consumer.putBack(second);
    assertThat(consumer.poll(1, TIMEOUT).get(0).text()).isEqualTo("b");
    assertUnfinished(consumer::commit, "consumer.ack(records)");
  }

  @Test
  void aSecondOutcomeReturnsTheFirstResult() {
    QueueMessage job = client.queueConsumer(topic, topic).poll(1, TIMEOUT).get(0);
    assertThat(job.nack()).isSameAs(job.nack()).isSameAs(job.release());
    assertThat(job.ack()).isSameAs(job.nack()).succeedsWithin(TIMEOUT);
  }

  @Test
  void repeatingAnOutcomeSucceeds() {
    client.producer(topic).send("d").join();
    var jobs = client.queueConsumer(topic, topic).iterator();
    List<Function<QueueMessage, CompletableFuture<Void>>> outcomes =
        List.of(
            job -> job.nack(Duration.ofHours(1), "busy"),
            job -> job.snooze(Duration.ofHours(1)),
            job -> job.reject("broken"),
            QueueMessage::ack);
    for (var outcome : outcomes) {
      QueueMessage job = jobs.next();
      assertThat(outcome.apply(job)).succeedsWithin(TIMEOUT);
      assertThat(outcome.apply(job)).isCompleted();
    }
  }

  @Test
  void aLoopKeepsAnExplicitNack() {
    var jobs = client.queueConsumer(topic, topic).iterator();
    jobs.next().nack();
    assertThat(Stream.generate(jobs::next).limit(3).peek(QueueMessage::ack).map(QueueMessage::text))
        .containsExactlyInAnyOrder("a", "b", "c");
  }

  @Test
  void aHandlerKeepsAnExplicitNack() {
    var worker = client.queueConsumer(topic, topic);
    var retried = new CompletableFuture<Integer>();
    Handler<QueueMessage> handler =
        job -> {
          if (job.attempt() == 1) {
            job.nack();
          } else {
            retried.complete(job.attempt());
          }
        };
    var running = CompletableFuture.runAsync(() -> worker.handle(handler));
    assertThat(retried).succeedsWithin(TIMEOUT).isEqualTo(2);
    worker.close();
    assertThat(running).succeedsWithin(TIMEOUT);
  }

  @Test
  void aRebalanceListenerCanSendWhileTheClientCloses() {
    Producer producer = client.producer(topic);
    var sent = new CompletableFuture<SendResult>();
    var listener =
        new RebalanceListener() {
          @Override
          public void onRevoked(GroupConsumer consumer, Set<Partition> partitions) {
            producer.send("total").thenAccept(sent::complete);
          }
        };
    client.newGroupConsumer(topic).topics(topic).listener(listener).build().poll(1, TIMEOUT);
    client.close(TIMEOUT);
    assertThat(sent).isCompleted();
  }

  @Test
  void aGroupThatExitsOnAGapStartsAgain() {
    try (var consumer = client.groupConsumer(topic, topic)) {
      consumer.poll(1, TIMEOUT);
      consumer.commit();
    }
    client.admin().deleteRecords(partition, 2);
    try (var consumer = client.groupConsumer(topic, topic)) {
      assertThatThrownBy(() -> consumer.poll(1, TIMEOUT)).isInstanceOf(PartitionException.class);
    }
    assertThat(client.groupConsumer(topic, topic).poll(1, TIMEOUT).get(0).text()).isEqualTo("c");
  }
}

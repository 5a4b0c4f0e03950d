package io.pulsemq;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.mockito.Mockito.mockingDetails;
import static org.mockito.Mockito.spy;

import io.pulsemq.admin.Admin;
import io.pulsemq.admin.NewTopic;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.producer.Producer;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.queue.QueueConsumer;
import io.pulsemq.queue.QueueMessage;
import io.pulsemq.reply.Requester;
import io.pulsemq.reply.Responder;
import io.pulsemq.test.TestBroker;
import io.pulsemq.test.TestBrokerExtension;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

@ExtendWith(TestBrokerExtension.class)
class WorkQueueTest {
  private static final Duration PATIENCE = Duration.ofMinutes(2);

  private final String topic = UUID.randomUUID().toString();
  private final String dead = topic + ".dead";
  private MqClient client;
  private Admin admin;
  private Producer producer;

  record Order(String id, int count) {}

  @BeforeEach
  void createQueue(TestBroker broker) {
    client = MqClient.connect(broker.address());
    admin = client.admin();
    admin.createQueue(new NewTopic(topic, 1), topic);
    producer = client.producer(topic);
  }

  @AfterEach
  void close() {
    client.close();
  }

  private static QueueMessage next(QueueConsumer worker) {
    return worker.poll(1, PATIENCE).get(0);
  }

  @Test
  void createQueueIsRepeatableAndTakesNoJob() {
    producer.send("job").join();
    admin.createQueue(topic);
    assertThat(admin.describeTopic(topic).settings())
        .containsEntry("dead.letter.topic", dead)
        .containsEntry("queue.max.deliveries", "10")
        .containsEntry("queue.backoff.jitter.percent", "20");
    assertThat(admin.describeGroup(topic).members()).isEmpty();
    assertThat(next(client.queueConsumer(topic, topic)).attempt()).isOne();
    var invalid = new NewTopic(topic + "-2", 1).with("queue.max.deliveries", "many");
    assertThatThrownBy(() -> admin.createQueue(invalid, "g")).hasMessageContaining("many");
    assertThat(admin.topics()).doesNotContain(topic + "-2.dead");
  }

  @Test
  void anExistingQueueNeedsNoPermissionToCreateTopics() {
    Admin watched = spy(admin);
    watched.createQueue(topic);
    assertThat(mockingDetails(watched).getInvocations())
        .extracting(call -> call.getMethod().getName())
        .contains("describeTopic")
        .doesNotContain("createTopic");
  }

  @Test
  void aReplayedJobRunsOnlyInTheGroupThatFailedIt() {
    admin.alterTopic(topic, Map.of("dedup.window.ms", "1h"));
    producer.send(producer.toRecord("job").withId("id-1").withPriority(2)).join();
    QueueConsumer failing = client.queueConsumer(topic, topic);
    QueueConsumer other = client.queueConsumer(topic + "-other", topic);
    next(other).ack().join();
    next(failing).reject("broken").join();
    client.consumer(dead, Position.EARLIEST).iterator().next();
    assertThat(admin.replayDeadLetters(dead)).isOne();
    producer.send("later").join();

    ConsumerRecord replayed = next(failing).record();
    assertThat(replayed.header("mq-id")).contains("id-1");
    assertThat(replayed.header("mq-priority")).contains("2");
    assertThat(next(other).text()).isEqualTo("later");
  }

  @Test
  void aForgedDeadLetterIsNotReplayedIntoAnotherTopic() {
    String victim = topic + "-victim";
    admin.createTopic(victim, 1);
    for (String origin : List.of(topic, victim)) {
      var record = new ConsumerRecord(new Partition(origin, 7), 0, 0, 1, null, null, List.of());
      producer.send(ProducerRecord.deadLetter(dead, record, "g", 1, "forged")).join();
    }
    for (int run = 0; run < 2; run++) {
      assertThatThrownBy(() -> admin.replayDeadLetters(dead))
          .hasMessageContainingAll(victim, "does not use");
    }
    assertThat(admin.offset(new Partition(victim, 0), Position.LATEST)).isZero();
    assertThat(admin.offset(new Partition(topic, 0), Position.LATEST)).isOne();
  }

  @Test
  void aHandlerThatRestoresItsInterruptFlagKeepsGettingObjects() throws InterruptedException {
    var seen = new LinkedBlockingQueue<Order>();
    QueueConsumer worker = client.queueConsumer(topic, topic);
    Handler<Order> handler =
        order -> {
          seen.add(order);
          Thread.currentThread().interrupt();
        };
    new Thread(() -> worker.handle(Order.class, handler)).start();
    for (int i = 0; i < 3; i++) {
      producer.send(new Order("a", i));
      assertThat(seen.take()).isEqualTo(new Order("a", i));
    }
  }

  @Test
  void closeOnAnInterruptedThreadUsesNoAttempt() {
    producer.send("first");
    producer.send("second").join();
    QueueConsumer worker = client.newQueueConsumer(topic).topics(topic).prefetch(2).build();
    var acked = next(worker).ack();
    Thread.currentThread().interrupt();
    worker.close();
    assertThat(Thread.interrupted()).isTrue();
    assertThat(acked).succeedsWithin(PATIENCE);
    assertThat(admin.describeGroup(topic).members()).isEmpty();
    assertThat(next(client.queueConsumer(topic, topic)).attempt()).isOne();
  }

  @Test
  void aReplyCallbackCanWaitForAnotherReply() {
    String replies = topic + ".replies";
    admin.createTopic(replies, 2);
    QueueConsumer worker = client.queueConsumer(topic, topic);
    Responder.Service count =
        job ->
            job.value(Order.class).count() < 0
                ? new byte[20 << 20]
                : job.value(Order.class).count();
    new Thread(() -> worker.handle(new Responder(producer, List.of(replies), count))).start();
    Requester requester = client.requester(replies);
    var sum =
        requester
            .request(topic, new Order("a", 1), int.class, PATIENCE)
            .thenApply(
                first ->
                    first
                        + requester.request(topic, new Order("b", 2), int.class, PATIENCE).join());
    assertThat(sum.join()).isEqualTo(3);
    assertThatThrownBy(requester.request(topic, new Order("c", -1), int.class, PATIENCE)::join)
        .hasMessageContaining("the reply is too large");

    worker.close();
    CompletableFuture<?> pending = requester.request(topic, "unanswered", int.class, PATIENCE);
    client.close();
    assertThatThrownBy(pending::join).hasMessageContaining("closed");
  }
}

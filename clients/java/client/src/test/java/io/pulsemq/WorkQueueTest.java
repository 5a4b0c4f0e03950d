package io.pulsemq;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.mockito.Mockito.mockingDetails;
import static org.mockito.Mockito.spy;

import io.pulsemq.admin.Admin;
import io.pulsemq.admin.JobInfo;
import io.pulsemq.admin.NewTopic;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.Metadata;
import io.pulsemq.internal.Topic;
import io.pulsemq.producer.Producer;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.queue.QueueConsumer;
import io.pulsemq.queue.QueueMessage;
import io.pulsemq.reply.Requester;
import io.pulsemq.reply.Responder;
import io.pulsemq.test.TestBroker;
import io.pulsemq.test.TestBrokerExtension;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.logging.Logger;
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
        .containsEntry("retention.unfinished", "reject-producers")
        .containsEntry("queue.backoff.jitter.percent", "20");
    assertThat(admin.describeGroup(topic).members()).isEmpty();
    assertThat(next(client.queueConsumer(topic, topic)).attempt()).isOne();
    var invalid = new NewTopic(topic + "-2", 1).with("queue.max.deliveries", "many");
    assertThatThrownBy(() -> admin.createQueue(invalid, "g")).hasMessageContaining("many");
    assertThat(admin.topics()).doesNotContain(topic + "-2.dead");
  }

  @Test
  void aChangedRetryPolicyIsRejectedOrApplied() {
    var changed =
        new NewTopic(topic, 1)
            .with("queue.backoff.ms", "60000, 90000")
            .with("retention.bytes", "1024MiB");
    assertThatThrownBy(() -> admin.createQueue(changed, topic))
        .hasMessageContainingAll("TOPIC_EXISTS", "not '60000, 90000'");
    assertThat(changed.differencesFrom(admin.describeTopic(topic))).contains("retention.bytes");
    admin.createOrUpdateQueue(changed, topic);
    assertThat(changed.differencesFrom(admin.describeTopic(topic))).isEmpty();
    admin.createQueue(changed, topic);
  }

  @Test
  void aBackoffThatRepeatsItsLastStepIsNoDifference() {
    var repeating = new NewTopic(topic + "-2", 1).with("queue.backoff.ms", "1000000us,5s,5000ms");
    admin.createQueue(repeating, repeating.name());
    assertThat(repeating.differencesFrom(admin.describeTopic(repeating.name()))).isEmpty();
  }

  @Test
  void anExistingTopicGetsADeadLetterTopicUnlessItDiffers() {
    String plain = topic + "-plain";
    admin.createTopic(plain, 1);
    assertThatThrownBy(() -> admin.createOrUpdateQueue(new NewTopic(plain, 2), plain))
        .hasMessageContainingAll("TOPIC_EXISTS", "partition count is 1, not 2");
    admin.createQueue(new NewTopic(plain, 1).with("dead.letter.topic", ""), plain);
    assertThat(admin.topics()).doesNotContain(plain + ".dead");
    admin.createQueue(new NewTopic(plain, 1).with("dead.letter.topic", plain + ".own"), plain);
    assertThat(admin.describeTopic(plain).settings())
        .containsEntry("dead.letter.topic", plain + ".own");
  }

  @Test
  void aQueueGroupCanBeResetOnlyInItsTopics() {
    admin.seekGroup(topic, Map.of(new Partition(topic, 0), Position.EARLIEST), false);
    var elsewhere = Map.of(new Partition(dead, 0), Position.EARLIEST);
    assertThatThrownBy(() -> admin.seekGroup(topic, elsewhere, false))
        .hasMessageContaining("does not consume topic");
  }

  @Test
  void aJobIsFoundByItsPositionOrId() {
    admin.alterTopic(topic, Map.of("dedup.window.ms", "1h"));
    var sent = producer.send(producer.toRecord("job").withId("now")).join();
    producer.send(producer.toRecord("job").withId("later").withDelay(Duration.ofHours(1))).join();
    assertThat(admin.findJob(topic, topic, "now").state()).isEqualTo(JobInfo.State.READY);
    assertThat(admin.findJob(topic, topic, "later").state()).isEqualTo(JobInfo.State.SCHEDULED);
    assertThat(admin.findJob(topic, topic, "never").state()).isEqualTo(JobInfo.State.UNKNOWN);
    next(client.queueConsumer(topic, topic)).reject("broken\nStack trace:\nmain").join();
    client.consumer(dead, Position.EARLIEST).iterator().next();
    JobInfo job = admin.findJob(topic, sent.partition(), sent.offset());
    assertThat(job.state()).isEqualTo(JobInfo.State.DEAD);
    assertThat(job.error()).endsWith("broken");
    assertThat(job.stackTrace()).isEqualTo("main");
  }

  @Test
  @SuppressWarnings("unchecked")
  void anIdleProducerSeesNewPartitionsBeforeItSends() throws Exception {
    Metadata metadata = ((Cluster) field(client, "cluster")).metadata();
    Topic old = metadata.topic(topic).join();
    admin.growTopic(topic, 8);
    var expired = Deadline.after(Duration.ofHours(-1));
    ((Map<String, Topic>) field(metadata, "topics"))
        .put(topic, new Topic(topic, old.id(), old.leaders(), false, old.metadataEpoch(), expired));
    assertThat(producer.send("a", "job").join().partition().number()).isNotZero();
  }

  private static Object field(Object owner, String name) throws Exception {
    var field = owner.getClass().getDeclaredField(name);
    field.setAccessible(true);
    return field.get(owner);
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
    admin.createQueue(new NewTopic(topic, 1), topic + "-other");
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
  void aReplayStopsAtAJobThatWouldReplaceANewerValue() {
    admin.alterTopic(topic, Map.of("cleanup.policy", "compact"));
    QueueConsumer worker = client.queueConsumer(topic, topic);
    var letters = client.consumer(dead, Position.EARLIEST).iterator();
    for (byte key = 0; key < 2; key++) {
      producer.send(ProducerRecord.of(topic, new byte[] {1}).withKey(new byte[] {key})).join();
      next(worker).reject("broken").join();
      letters.next();
    }
    producer.send(ProducerRecord.of(topic, new byte[] {2}).withKey(new byte[] {1})).join();
    assertThatThrownBy(() -> admin.replayDeadLetters(dead))
        .hasMessageContainingAll("message at offset 1", "newer value");
    assertThatThrownBy(() -> admin.replayDeadLettersToAllGroups(dead))
        .hasMessageContainingAll("message at offset 1", "newer value");
    assertThat(admin.discardDeadLetter(new Partition(dead, 0), 0)).isFalse();
    assertThat(admin.discardDeadLetter(new Partition(dead, 0), 1)).isTrue();
  }

  @Test
  void aJobAtTheSizeLimitIsReplayed() {
    byte[] largest = new byte[(1 << 20) - 76]; // The rest is the batch's overhead.
    producer.send(largest).join();
    QueueConsumer worker = client.queueConsumer(topic, topic);
    next(worker).reject("broken").join();
    client.consumer(dead, Position.EARLIEST).iterator().next();
    assertThat(admin.replayDeadLetters(dead)).isOne();
    assertThat(next(worker).record().value().length).isEqualTo(largest.length);
  }

  @Test
  void aMessageIsReplayedFromItsGroupsOwnDeadLetterTopic() {
    String own = topic + "-own";
    admin.createTopic(own, 1);
    admin.alterQueue(topic, Map.of("dead.letter.topic", own));
    producer.send(ProducerRecord.of(topic, new byte[] {1})).join();
    QueueConsumer worker = client.queueConsumer(topic, topic);
    next(worker).reject("broken").join();
    client.consumer(own, Position.EARLIEST).iterator().next();
    assertThat(admin.replayDeadLetters(own)).isOne();
  }

  @Test
  void aGroupsOwnDeadLetterTopicReplaysOnlyIntoTheGroupsTopics() {
    String own = topic + "-own";
    String victim = topic + "-victim";
    admin.createTopic(own, 1);
    admin.createTopic(victim, 1);
    admin.alterQueue(topic, Map.of("dead.letter.topic", own));
    var record = new ConsumerRecord(new Partition(victim, 0), 0, 0, 1, null, null, List.of());
    producer.send(ProducerRecord.deadLetter(own, record, topic, 1, "forged")).join();
    assertThatThrownBy(() -> admin.replayDeadLetters(own))
        .hasMessageContainingAll(victim, "no longer consumes");
    assertThat(admin.offset(new Partition(victim, 0), Position.LATEST)).isZero();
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
    assertThat(admin.discardDeadLetter(new Partition(dead, 0), 1)).isTrue();
    assertThat(admin.replayDeadLetters(dead)).isZero();
  }

  @Test
  void eachDeadLetterIsReplayedOnceUnlessRequestedAgain() {
    var letters = new Partition(dead, 0);
    var record = new ConsumerRecord(new Partition(topic, 0), 0, 0, 1, null, null, List.of());
    for (int i = 0; i < 1200; i++) {
      producer.send(ProducerRecord.deadLetter(dead, record, i == 0 ? "gone" : topic, 1, "failed"));
    }
    producer.flush();
    assertThatThrownBy(() -> admin.replayDeadLetter(letters, 0, false))
        .hasMessageContaining("no longer consumes");
    assertThatThrownBy(() -> admin.replayDeadLetter(letters, 1200, false))
        .hasMessageContaining("no message at offset 1200");
    assertThat(admin.discardDeadLetter(letters, 0)).isTrue();
    assertThat(admin.replayDeadLetter(letters, 7, false)).isTrue();
    assertThat(admin.replayDeadLetter(letters, 7, false)).isFalse();
    assertThat(admin.discardDeadLetter(letters, 7)).isFalse();

    var concurrent = CompletableFuture.supplyAsync(() -> admin.replayDeadLetters(dead));
    assertThat(admin.replayDeadLetters(dead) + concurrent.join()).isEqualTo(1198);
    assertThat(admin.replayDeadLetters(dead)).isZero();
    assertThat(admin.replayDeadLetter(letters, 7, true)).isTrue();
    producer.send("last").join();
    int replayed = 0;
    for (var jobs = client.consumer(topic, Position.EARLIEST).iterator();
        jobs.next().value() == null; ) {
      replayed++;
    }
    assertThat(replayed).isEqualTo(1200);
  }

  @Test
  void aFailedJobHasItsErrorAndStackTrace() {
    admin.alterTopic(topic, Map.of("queue.max.deliveries", "1"));
    QueueConsumer worker = client.queueConsumer(topic, topic);
    new Thread(() -> worker.handle(WorkQueueTest::fail)).start();
    var letters = client.consumer(dead, Position.EARLIEST).iterator();
    producer.send("unprintable");
    assertThat(letters.next().header("mq-reason").orElseThrow()).contains("no readable message");
    producer.send("\u00e9".repeat(600));
    assertThat(letters.next().header("mq-reason").orElseThrow())
        .contains("\u00e9\nStack trace:\nWorkQueueTest.fail (WorkQueueTest.java:")
        .contains("Caused by: java.io.IOException: disk")
        .doesNotContain("QueueConsumer");
  }

  private static void fail(QueueMessage job) {
    throw new IllegalStateException(job.text(), new IOException("disk")) {
      @Override
      public String getMessage() {
        return job.text().equals("unprintable") ? toString() : super.getMessage();
      }
    };
  }

  /** Waits for a class to log a message that contains the text. */
  private static void awaitLog(String logger, String text, Runnable action) {
    var logged = new CompletableFuture<String>();
    Logger log = Logger.getLogger(logger);
    log.setFilter(entry -> !entry.getMessage().contains(text) || logged.complete(text));
    try {
      action.run();
      assertThat(logged).succeedsWithin(PATIENCE);
    } finally {
      log.setFilter(null);
    }
  }

  @Test
  void aMisspelledTopicIsLogged() {
    awaitLog(
        "io.pulsemq.internal.Membership",
        "topic 'emials' does not exist",
        () -> client.queueConsumer(topic, topic, "emials"));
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

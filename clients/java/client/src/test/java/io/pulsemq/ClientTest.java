package io.pulsemq;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.opentelemetry.sdk.testing.junit5.OpenTelemetryExtension;
import io.opentelemetry.sdk.trace.data.SpanData;
import io.pulsemq.admin.Admin;
import io.pulsemq.admin.GroupOffset;
import io.pulsemq.admin.NewTopic;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.consumer.GroupConsumer;
import io.pulsemq.consumer.PartitionConsumer;
import io.pulsemq.consumer.RebalanceListener;
import io.pulsemq.internal.Deadline;
import io.pulsemq.otel.OpenTelemetryInterceptor;
import io.pulsemq.producer.Producer;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.queue.QueueConsumer;
import io.pulsemq.queue.QueueMessage;
import io.pulsemq.test.TestBroker;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executor;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Against a real broker: what is Java's own, and what the conformance kit does not reach. */
class ClientTest {
  private static final Duration PATIENCE = Duration.ofMinutes(2);
  @AutoClose private static final TestBroker BROKER = TestBroker.start();

  @AutoClose private final MqClient client = MqClient.connect(BROKER.address());
  private final String topic = UUID.randomUUID().toString();

  private void fill(int partitions, int count) {
    client.admin().createTopic(topic, partitions);
    try (Producer producer = client.producer(topic)) {
      IntStream.range(0, count)
          .forEach(
              i -> producer.send(ProducerRecord.of(topic, "" + i).withPartition(i % partitions)));
    }
  }

  /** Leaves its loop at the last message, without acking that one. */
  private static List<String> read(Iterable<ConsumerRecord> consumer, int count) {
    List<String> texts = new ArrayList<>();
    for (ConsumerRecord record : consumer) {
      texts.add(record.text());
      if (texts.size() == count) {
        break;
      }
      if (consumer instanceof GroupConsumer group) {
        group.ack(record);
      }
    }
    return texts;
  }

  @Test
  void aKilledBrokerLosesAndDuplicatesNothing() {
    fill(1, 0);
    Producer producer =
        client.newProducer().topic(topic).batchRecords(20).deliveryTimeout(PATIENCE).build();
    PartitionConsumer consumer = client.consumer(topic, Position.EARLIEST);
    List<String> values = IntStream.range(0, 10_000).mapToObj(String::valueOf).toList();
    var results = values.stream().map(producer::send).toList();
    results.get(100).join();
    BROKER.restart();
    producer.flush();
    assertThat(results).allMatch(CompletableFuture::isDone);
    assertThat(results.stream().map(result -> "" + result.join().offset())).isEqualTo(values);
    assertThat(read(consumer, values.size())).isEqualTo(values);
  }

  @Test
  void reusedBuffersKeepMessagesIntactAcrossRetries() {
    fill(1, 0);
    Producer producer =
        client.newProducer().topic(topic).bufferBytes(2 << 20).deliveryTimeout(PATIENCE).build();
    List<String> values =
        IntStream.range(0, 8000)
            .mapToObj(i -> (i + ",").repeat(i % 500 == 0 ? 9000 : i % 400))
            .toList();
    values.subList(0, 4000).forEach(producer::send);
    BROKER.restart();
    values.subList(4000, 8000).forEach(producer::send);
    producer.flush();
    assertThat(producer.bufferedBytes()).isZero();
    List<String> stored = read(client.consumer(topic, Position.EARLIEST), values.size());
    assertThat(IntStream.range(0, 8000).filter(i -> !stored.get(i).equals(values.get(i))))
        .isEmpty();
  }

  @Test
  void groupQueriesWaitForALeader() {
    fill(1, 1);
    Admin admin = client.admin().withTimeout(PATIENCE);
    admin.seekGroup(topic, Map.of(new Partition(topic, 0), Position.LATEST), false);
    BROKER.kill();
    Executor thread = task -> new Thread(task).start();
    var offsets = CompletableFuture.supplyAsync(() -> admin.groupOffsets(topic), thread);
    var groups = CompletableFuture.supplyAsync(admin::groups, thread);
    var queue = CompletableFuture.supplyAsync(() -> admin.describeQueue("unused"), thread);
    BROKER.restart();
    assertThat(offsets.join()).extracting(GroupOffset::committed).containsExactly(1L);
    assertThat(groups.join()).contains(topic);
    assertThat(queue.join()).isEmpty();
  }

  @Test
  void onlyTheInvalidRecordsFail() {
    client.admin().createTopic(new NewTopic(topic, 1).with("cleanup.policy", "compact"));
    Producer producer = client.producer(topic);
    producer.send("a", "first");
    var keyless = producer.send("no key");
    var early =
        producer.send(ProducerRecord.of(topic, "ahead").withKey("b").withTimestamp(1L << 45));
    assertThat(producer.send("c", "last").join().offset()).isOne();
    assertThatThrownBy(keyless::join).hasMessageContainingAll("INVALID_REQUEST", "was not stored");
    assertThatThrownBy(early::join).hasMessageContaining("INVALID_TIMESTAMP");
  }

  @Test
  void recordsWithoutKeysAreSpreadAndArraysMayBeReused() {
    fill(3, 0);
    Producer producer = client.producer(topic);
    byte[] value = {'a'};
    Set<Partition> used = new HashSet<>();
    for (int i = 0; i < 3; i++) {
      var result = producer.send(value);
      value[0]++;
      used.add(result.join().partition());
    }
    assertThat(used).hasSize(3);
    assertThat(read(client.consumer(topic, Position.EARLIEST), 3)).containsOnly("a", "b", "c");
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void morePartitionsThanFetchesFitASmallBuffer(boolean push) {
    fill(80, 800);
    PartitionConsumer consumer = client.newConsumer().bufferBytes(1000).push(push).build();
    consumer.assign(client.admin().partitions(topic), Position.EARLIEST);
    assertThat(read(consumer, 800)).doesNotHaveDuplicates();
    assertThat(consumer.lag()).isZero();
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void theLagOfAnEmptyTopicBecomesKnown(boolean push) {
    fill(2, 0);
    PartitionConsumer consumer = client.newConsumer().push(push).build();
    consumer.assign(client.admin().partitions(topic), Position.EARLIEST);
    var deadline = Deadline.after(PATIENCE);
    while (consumer.lag() < 0 && !deadline.passed()) {
      consumer.poll(1, Duration.ofMillis(10));
    }
    assertThat(consumer.lag()).isZero();
  }

  @Test
  void aListenerSeeksBeforeTheFirstRecord() {
    fill(1, 5);
    var listener =
        new RebalanceListener() {
          @Override
          public void onAssigned(GroupConsumer consumer, Set<Partition> partitions) {
            partitions.forEach(each -> consumer.seek(each, Position.offset(3)));
          }
        };
    assertThat(read(client.newGroupConsumer(topic).topics(topic).listener(listener).build(), 2))
        .containsExactly("3", "4");
  }

  @Test
  void aListenerThatFailsOnAssignmentEndsTheConsumer() {
    fill(1, 2);
    var failure = new IllegalStateException("the database is down");
    var listener =
        new RebalanceListener() {
          @Override
          public void onAssigned(GroupConsumer consumer, Set<Partition> partitions) {
            throw failure;
          }
        };
    GroupConsumer failed = client.newGroupConsumer(topic).topics(topic).listener(listener).build();
    assertThatThrownBy(() -> failed.poll(1, PATIENCE)).cause().isSameAs(failure);
    assertThatThrownBy(() -> failed.handleBatches(1, batch -> {})).cause().isSameAs(failure);
    assertThat(read(client.groupConsumer(topic, topic), 2)).containsExactly("0", "1");
  }

  @Test
  void aRecordIsRedeliveredIfItsHandlerThrows() {
    fill(1, 3);
    try (GroupConsumer consumer = client.groupConsumer(topic, topic)) {
      assertThatThrownBy(
              () ->
                  consumer.handle(
                      record -> {
                        if (record.offset() == 1) {
                          throw new IOException("failed");
                        }
                      }))
          .hasMessage("failed");
      assertThat(read(consumer, 1)).containsExactly("1");
    }
    assertThat(client.admin().groupOffsets(topic))
        .extracting(GroupOffset::committed)
        .containsExactly(1L);
  }

  @Test
  void unprocessedRecordsAreRedeliveredAfterALoopExits() {
    fill(1, 6);
    GroupConsumer group = client.groupConsumer(topic, topic);
    assertThat(read(group, 2)).containsExactly("0", "1");
    assertThat(read(group, 2)).containsExactly("1", "2");
    group.commit();
    assertThat(read(group, 1)).containsExactly("3");

    QueueConsumer queue = client.queueConsumer(topic + "-queue", topic);
    String left = queue.iterator().next().text();
    var jobs = Stream.generate(queue.iterator()::next).limit(6).peek(QueueMessage::ack);
    assertThat(jobs.map(QueueMessage::text)).contains(left);
  }

  @Test
  void everyPollFailsForTheWrongKindOfGroup() {
    fill(1, 1);
    read(client.groupConsumer(topic, topic), 1);
    QueueConsumer wrong = client.queueConsumer(topic, topic);
    for (int i = 0; i < 2; i++) {
      assertThatThrownBy(() -> wrong.poll(1, PATIENCE)).hasMessageContaining("GROUP_KIND_MISMATCH");
    }
  }

  @Test
  void queueHandlersRunConcurrentlyThroughARestart() throws InterruptedException {
    fill(4, 2000);
    Set<String> seen = ConcurrentHashMap.newKeySet();
    var together = new CountDownLatch(8);
    var restarted = new CountDownLatch(1);
    var all = new CountDownLatch(2000);
    QueueConsumer queue = client.newQueueConsumer(topic).topics(topic).concurrency(8).build();
    Handler<QueueMessage> handler =
        message -> {
          together.countDown();
          restarted.await();
          if (seen.add(message.text())) {
            all.countDown();
          }
        };
    var running = CompletableFuture.runAsync(() -> queue.handle(handler));
    together.await();
    BROKER.restart();
    restarted.countDown();
    all.await();
    queue.close();
    assertThat(running).succeedsWithin(PATIENCE);
  }

  @Test
  void aTraceGoesFromSendToHandler() throws Exception {
    fill(1, 0);
    var telemetry = OpenTelemetryExtension.create();
    try (MqClient traced =
        MqClient.builder(BROKER.address())
            .interceptor(new OpenTelemetryInterceptor(telemetry.getOpenTelemetry()))
            .connect()) {
      try (Producer producer = traced.producer(topic)) {
        producer.send("one");
      }
      GroupConsumer consumer = traced.groupConsumer(topic, topic);
      consumer.handle(
          record -> {
            assertThat(record.header("traceparent")).isPresent();
            consumer.close();
          });
    }
    List<SpanData> spans = telemetry.getSpans();
    assertThat(spans)
        .extracting(SpanData::getName)
        .containsExactly("send " + topic, "process " + topic);
    assertThat(spans.get(1).getParentSpanId()).isEqualTo(spans.get(0).getSpanId());
    assertThat(telemetry.getMetrics()).hasSize(4);
  }
}

package io.pulsemq.spring;

import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.Interceptor;
import io.pulsemq.MqClient;
import io.pulsemq.Partition;
import io.pulsemq.Position;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.consumer.GroupConsumer;
import io.pulsemq.consumer.RebalanceListener;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.spring.listener.MqListenerContainerFactory;
import java.time.Duration;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.LongStream;
import org.jspecify.annotations.Nullable;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** Tests that partitions take turns when a slow listener gets a large stored batch from each. */
class TurnTest extends BrokerFixture {
  private static final int PARTITIONS = 2;
  private static final int BATCH_RECORDS = 1000;

  /** These records take 15 seconds, but are less than one poll. */
  private static final int SLOW_RECORDS = 300;

  private static final int OVER_A_TURN_MS = 1100;

  private final Set<Integer> started = ConcurrentHashMap.newKeySet();

  @BeforeEach
  void storeOneBatchInEachPartition() {
    client.admin().growTopic(topic, PARTITIONS);
    try (var producer = client.newProducer().linger(Duration.ofMinutes(1)).build()) {
      for (int i = 0; i < PARTITIONS * BATCH_RECORDS; i++) {
        producer.send(ProducerRecord.of(topic, "value").withPartition(i % PARTITIONS));
      }
    }
  }

  @Test
  void withAListenerForSingleRecords() {
    listen(
        new Object() {
          @MqListener(topic = "${t}")
          void on(ConsumerRecord record) throws InterruptedException {
            handle(record);
          }
        });
    checkTurnsAndOrder();
  }

  @Test
  void withABatchListener() {
    properties.setMaxPollRecords(7);
    listen(
        new Object() {
          @MqListener(topic = "${t}", batch = true)
          void on(List<ConsumerRecord> records) throws InterruptedException {
            for (ConsumerRecord record : records) {
              handle(record);
            }
          }
        });
    checkTurnsAndOrder();
  }

  @Test
  void theEndOfATurnKeepsTheListenersSeek() {
    var member = new AtomicReference<GroupConsumer>();
    properties.setRebalanceListener(
        new RebalanceListener() {
          @Override
          public void onAssigned(GroupConsumer consumer, Set<Partition> partitions) {
            member.set(consumer);
          }
        });
    listen(
        new Object() {
          @MqListener(topic = "${t}")
          void on(ConsumerRecord record) throws InterruptedException {
            if (record.offset() == 0) {
              seen.add(record.partition().number());
            } else if (started.add(record.partition().number())) {
              member.get().seek(record.partition(), Position.offset(0));
              Thread.sleep(OVER_A_TURN_MS);
            }
          }
        });
    eventually(() -> committed() == PARTITIONS * BATCH_RECORDS);
    assertThat(seen).as("the partitions that began at 0").containsExactlyInAnyOrder(0, 0, 1, 1);
  }

  @Test
  void anInterceptorSeesEachRecordOnce() {
    var received = new AtomicInteger();
    var counter =
        new Interceptor() {
          @Override
          public void onReceive(ConsumerRecord record, @Nullable String group) {
            received.incrementAndGet();
          }
        };
    try (MqClient counted =
        MqClient.builder(address()).connectTimeout(PATIENCE).interceptor(counter).connect()) {
      context.registerBean(
          "counted",
          MqListenerContainerFactory.class,
          () -> new MqListenerContainerFactory(counted, converter));
      listen(
          new Object() {
            @MqListener(topic = "${t}", group = "${t}", containerFactory = "counted")
            void on(ConsumerRecord record) throws InterruptedException {
              if (record.offset() == 0) {
                Thread.sleep(OVER_A_TURN_MS);
              }
            }
          });
      eventually(() -> committed() == PARTITIONS * BATCH_RECORDS);
      context.close();
    }
    assertThat(received).hasValue(PARTITIONS * BATCH_RECORDS);
  }

  private void handle(ConsumerRecord record) throws InterruptedException {
    seen.add(record);
    started.add(record.partition().number());
    if (started.size() < PARTITIONS && record.offset() < SLOW_RECORDS) {
      Thread.sleep(50);
    }
  }

  private void checkTurnsAndOrder() {
    eventually(() -> committed() == PARTITIONS * BATCH_RECORDS);
    List<ConsumerRecord> records = seen.stream().map(ConsumerRecord.class::cast).toList();
    assertThat(records.stream().limit(SLOW_RECORDS).map(ConsumerRecord::partition).distinct())
        .as("the partitions that got a turn while the listener was slow")
        .hasSize(PARTITIONS);
    for (int partition : started) {
      assertThat(records)
          .filteredOn(record -> record.partition().number() == partition)
          .map(ConsumerRecord::offset)
          .isEqualTo(LongStream.range(0, BATCH_RECORDS).boxed().toList());
    }
  }
}

package io.pulsemq;

import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.consumer.GroupConsumer;
import io.pulsemq.producer.ProducerRecord;
import java.time.Duration;
import java.util.concurrent.atomic.AtomicLongArray;
import java.util.stream.IntStream;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** Tests that partitions take turns when a slow handler gets a large stored batch from each. */
class GroupTurnTest extends GroupFixture {
  private static final int PARTITIONS = 3;
  private static final int BATCH_RECORDS = 300;

  private final AtomicLongArray handled = new AtomicLongArray(PARTITIONS);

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
  void withTheDefaultConcurrency() throws Exception {
    GroupConsumer consumer = group().build();
    handleAll(consumer, () -> consumer.handle(this::handle));
  }

  @Test
  void withMorePartitionsThanThreads() throws Exception {
    GroupConsumer consumer = group().concurrency(PARTITIONS - 1).build();
    handleAll(consumer, () -> consumer.handle(this::handle));
  }

  @Test
  void withABatchHandler() throws Exception {
    GroupConsumer consumer = group().build();
    handleAll(
        consumer,
        () ->
            consumer.handleBatches(
                7,
                batch -> {
                  for (ConsumerRecord record : batch) {
                    handle(record);
                  }
                }));
  }

  /** Checks the order, and is slow until every partition has had a turn. */
  private void handle(ConsumerRecord record) throws InterruptedException {
    assertThat(record.offset()).isEqualTo(handled.getAndIncrement(record.partition().number()));
    if (IntStream.range(0, PARTITIONS).anyMatch(partition -> handled.get(partition) == 0)) {
      assertThat(record.offset())
          .as("every partition should get a turn before a stored batch ends: %s", handled)
          .isLessThan(BATCH_RECORDS - 1);
      Thread.sleep(50);
    }
  }

  private void handleAll(GroupConsumer consumer, Interceptor.Step handling) throws Exception {
    var loop = start(handling);
    await(
        () ->
            loop.isDone()
                || IntStream.range(0, PARTITIONS).allMatch(i -> committed(i) == BATCH_RECORDS));
    consumer.close();
    loop.join();
  }
}

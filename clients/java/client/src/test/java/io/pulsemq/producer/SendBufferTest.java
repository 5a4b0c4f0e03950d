package io.pulsemq.producer;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.Compression;
import io.pulsemq.internal.SendFailures;
import java.time.Duration;
import java.util.List;
import java.util.function.Function;
import org.junit.jupiter.api.Test;

/** Tests which records share their fields while the producer has a backlog. */
class SendBufferTest {
  private static final ProducerRecord PLAIN = ProducerRecord.of("t", "value").withTimestamp(1);

  private SendBuffer buffer = withBacklog(Partitioner.MURMUR2);

  @Test
  void similarRecordsShareFieldsButNotTheirKeyHashes() {
    List<PendingRecord> records = addAndDrain(PLAIN.withKey("a"), PLAIN.withKey("b"));
    assertThat(records.get(1).shared()).isSameAs(records.get(0).shared());
    assertThat(records.get(1).keyHash()).isNotEqualTo(records.get(0).keyHash());
  }

  @Test
  void aRecordKeepsTheFieldsThatDifferFromThePreviousOne() {
    assertKept(ProducerRecord.of("u", "value").withTimestamp(1), PendingRecord::topic, "u");
    assertKept(PLAIN.withPartition(3), PendingRecord::partition, 3);
    assertKept(PLAIN.withTimestamp(2), PendingRecord::timestamp, 2L);
    assertKept(PLAIN.withPriority(1), PendingRecord::hasAttributes, true);
    assertKept(PLAIN.withValue(new byte[1 << 20]), record -> record.block() == null, true);
  }

  @Test
  void aCustomPartitionerGetsTheKeyOfEachRecord() {
    buffer = withBacklog((key, partitions) -> 0);
    assertThat(addAndDrain(PLAIN.withKey("a"), PLAIN.withKey("b")))
        .map(record -> new String(record.key(), UTF_8))
        .containsExactly("a", "b");
  }

  @Test
  void aFlushSeparatesRecords() {
    buffer.add(PLAIN, buffer.newFuture(null), false);
    buffer.flushed();
    List<PendingRecord> records = addAndDrain(PLAIN);
    assertThat(records.get(1).generation()).isNotSameAs(records.get(0).generation());
  }

  @Test
  void aRecordDoesNotInheritTheSendTimeOfADrainedOne() {
    addAndDrain(PLAIN);
    long before = System.nanoTime();
    assertThat(addAndDrain(PLAIN).get(0).sentNanos() - before).isNotNegative();
  }

  private <T> void assertKept(ProducerRecord record, Function<PendingRecord, T> field, T expected) {
    assertThat(field.apply(addAndDrain(PLAIN, record).get(1))).isEqualTo(expected);
  }

  private List<PendingRecord> addAndDrain(ProducerRecord... records) {
    for (ProducerRecord record : records) {
      buffer.add(record, buffer.newFuture(null), false);
    }
    return buffer.drain();
  }

  private static SendBuffer withBacklog(Partitioner partitioner) {
    var settings =
        new Producer.Settings(
            null, Compression.NONE, null, 1 << 18, 100, 1 << 24, 100, Duration.ZERO, partitioner);
    var buffer = new SendBuffer(settings, new SendFailures(), () -> {}, nanos -> {});
    buffer.add(PLAIN.withValue(new byte[BlockPool.BLOCK_BYTES]), buffer.newFuture(null), false);
    buffer.drain();
    return buffer;
  }
}

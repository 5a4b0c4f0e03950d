package io.pulsemq.producer;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.pulsemq.RecordHeader;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.internal.Require;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/** A record to send. Each {@code with} returns a copy; arrays may be reused once it is sent. */
public final class ProducerRecord {
  private static final String RESERVED_PREFIX = "mq-";
  private static final Set<String> DEAD_LETTER_HEADERS =
      Set.of(
          "mq-topic",
          "mq-partition",
          "mq-offset",
          "mq-timestamp",
          "mq-group",
          "mq-attempts",
          "mq-reason");

  private final String topic;
  private final int partition;
  private final long timestamp;
  private final byte @Nullable [] key;
  private final byte @Nullable [] value;
  private final List<RecordHeader> headers;

  private ProducerRecord(
      String topic,
      int partition,
      long timestamp,
      byte @Nullable [] key,
      byte @Nullable [] value,
      List<RecordHeader> headers) {
    this.topic = Objects.requireNonNull(topic, "topic");
    this.partition = partition;
    this.timestamp = timestamp;
    this.key = key;
    this.value = value;
    this.headers = headers;
  }

  /** A record without a key. In a compacted topic a null value deletes the record's key. */
  public static ProducerRecord of(String topic, byte @Nullable [] value) {
    return new ProducerRecord(topic, -1, -1, null, value, List.of());
  }

  /** A record whose value is text in UTF-8. */
  public static ProducerRecord of(String topic, String value) {
    return of(topic, value.getBytes(UTF_8));
  }

  /** The key, value and headers of a record that was read, without those of a dead letter. */
  public static ProducerRecord copyOf(String topic, ConsumerRecord record) {
    return new ProducerRecord(
        topic,
        -1,
        -1,
        record.key(),
        record.value(),
        record.headers().stream().filter(h -> !DEAD_LETTER_HEADERS.contains(h.name())).toList());
  }

  /**
   * A dead letter of a stream group, in the form in which the broker writes those of queue groups.
   */
  public static ProducerRecord deadLetter(
      String topic, ConsumerRecord record, String group, int attempts, String reason) {
    return copyOf(topic, record)
        .plus(RecordHeader.of("mq-topic", record.topic()))
        .plus(RecordHeader.of("mq-partition", Integer.toString(record.partition().number())))
        .plus(RecordHeader.of("mq-offset", Long.toString(record.offset())))
        .plus(RecordHeader.of("mq-timestamp", Long.toString(record.timestamp())))
        .plus(RecordHeader.of("mq-group", group))
        .plus(RecordHeader.of("mq-attempts", Integer.toString(attempts)))
        .plus(RecordHeader.of("mq-reason", "rejected: " + reason));
  }

  /** Records with one key go to one partition, in order. */
  public ProducerRecord withKey(byte @Nullable [] key) {
    return new ProducerRecord(topic, partition, timestamp, key, value, headers);
  }

  /** The same for a key that is text. */
  public ProducerRecord withKey(String key) {
    return withKey(key.getBytes(UTF_8));
  }

  /** Goes to this partition, whatever the key is. */
  public ProducerRecord withPartition(int partition) {
    Require.range("partition", partition, 0, Integer.MAX_VALUE);
    return new ProducerRecord(topic, partition, timestamp, key, value, headers);
  }

  /** Has this time, in Unix milliseconds, instead of that of the sending. */
  public ProducerRecord withTimestamp(long timestamp) {
    Require.range("timestamp", timestamp, 0, Long.MAX_VALUE);
    return new ProducerRecord(topic, partition, timestamp, key, value, headers);
  }

  /** Adds a header. Names that begin with {@code mq-} are refused; a dead letter's are left out. */
  public ProducerRecord withHeader(String name, byte @Nullable [] value) {
    if (DEAD_LETTER_HEADERS.contains(name)) {
      return this;
    }
    if (name.startsWith(RESERVED_PREFIX)) {
      throw new IllegalArgumentException(
          "header '" + name + "': names that begin with mq- are reserved, choose another");
    }
    return plus(new RecordHeader(name, value));
  }

  /** The same for a value that is text. */
  public ProducerRecord withHeader(String name, String value) {
    return withHeader(name, value.getBytes(UTF_8));
  }

  /** Removes all headers of this name. */
  public ProducerRecord withoutHeader(String name) {
    return new ProducerRecord(
        topic,
        partition,
        timestamp,
        key,
        value,
        headers.stream().filter(header -> !header.name().equals(name)).toList());
  }

  private ProducerRecord plus(RecordHeader header) {
    return new ProducerRecord(
        topic,
        partition,
        timestamp,
        key,
        value,
        Stream.concat(headers.stream(), Stream.of(header)).toList());
  }

  /** The topic's name. */
  public String topic() {
    return topic;
  }

  /** The partition; -1 if the producer chooses. */
  public int partition() {
    return partition;
  }

  /** Unix milliseconds; -1 for the time of the sending. */
  public long timestamp() {
    return timestamp;
  }

  /** The key. */
  public byte @Nullable [] key() {
    return key;
  }

  /** The value. */
  public byte @Nullable [] value() {
    return value;
  }

  /** The headers, in order. */
  public List<RecordHeader> headers() {
    return headers;
  }
}

package io.pulsemq.producer;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.pulsemq.RecordHeader;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.internal.Require;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/** A record to send. Each {@code with} returns a copy; arrays may be reused once it is sent. */
public final class ProducerRecord {
  private static final String RESERVED_PREFIX = "mq-";
  private static final Set<String> LEFT_OUT =
      Set.of(
          "mq-topic",
          "mq-partition",
          "mq-offset",
          "mq-timestamp",
          "mq-group",
          "mq-attempts",
          "mq-reason",
          "mq-schedule",
          "mq-id",
          "mq-deliver-at",
          "mq-delay",
          "mq-expires-at",
          "mq-priority");

  private final String topic;
  private final int partition;
  private final long timestamp;
  private final byte @Nullable [] key;
  private final byte @Nullable [] value;
  private final List<RecordHeader> headers;
  private final Attributes attributes;

  private ProducerRecord(
      String topic,
      int partition,
      long timestamp,
      byte @Nullable [] key,
      byte @Nullable [] value,
      List<RecordHeader> headers,
      Attributes attributes) {
    this.topic = Objects.requireNonNull(topic, "topic");
    this.partition = partition;
    this.timestamp = timestamp;
    this.key = key;
    this.value = value;
    this.headers = headers;
    this.attributes = attributes;
  }

  /** A record without a key. In a compacted topic a null value deletes the record's key. */
  public static ProducerRecord of(String topic, byte @Nullable [] value) {
    return new ProducerRecord(topic, -1, -1, null, value, List.of(), Attributes.NONE);
  }

  /** A record whose value is text in UTF-8. */
  public static ProducerRecord of(String topic, String value) {
    return of(topic, value.getBytes(UTF_8));
  }

  /**
   * The key, value and headers of a record that was read, without attributes and the headers of a
   * dead letter.
   */
  public static ProducerRecord copyOf(String topic, ConsumerRecord record) {
    return new ProducerRecord(
        topic,
        -1,
        -1,
        record.key(),
        record.value(),
        record.headers().stream().filter(h -> !LEFT_OUT.contains(h.name())).toList(),
        Attributes.NONE);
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
    return new ProducerRecord(topic, partition, timestamp, key, value, headers, attributes);
  }

  /** The same for a key that is text. */
  public ProducerRecord withKey(String key) {
    return withKey(key.getBytes(UTF_8));
  }

  /** Goes to this partition, whatever the key is. */
  public ProducerRecord withPartition(int partition) {
    Require.range("partition", partition, 0, Integer.MAX_VALUE);
    return new ProducerRecord(topic, partition, timestamp, key, value, headers, attributes);
  }

  /** Has this time, in Unix milliseconds, instead of that of the sending. */
  public ProducerRecord withTimestamp(long timestamp) {
    Require.range("timestamp", timestamp, 0, Long.MAX_VALUE);
    return new ProducerRecord(topic, partition, timestamp, key, value, headers, attributes);
  }

  /** Adds a header. Names that begin with {@code mq-} are refused; a dead letter's are left out. */
  public ProducerRecord withHeader(String name, byte @Nullable [] value) {
    if (LEFT_OUT.contains(name)) {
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
        headers.stream().filter(header -> !header.name().equals(name)).toList(),
        attributes);
  }

  /**
   * Of the records with one id, only the first within the topic's {@code dedup.window.ms} is
   * stored. Without a key the id chooses the partition.
   */
  public ProducerRecord withId(String id) {
    return with(attributes.withId(id));
  }

  /** Nobody gets it before this time. It replaces a delay. */
  public ProducerRecord withDeliverAt(Instant time) {
    return with(attributes.withDelivery(Attributes.millis("deliverAt", time), 0));
  }

  /** Nobody gets it for so long after its arrival at the broker. */
  public ProducerRecord withDelay(Duration delay) {
    return with(attributes.withDelivery(0, Attributes.millis("delay", delay)));
  }

  /** Nobody gets it from this time on. It replaces a time to live. */
  public ProducerRecord withExpiresAt(Instant time) {
    return with(attributes.withExpiry(Attributes.millis("expiresAt", time), 0));
  }

  /** It expires so long after it is due, by this machine's clock. */
  public ProducerRecord withTtl(Duration ttl) {
    return with(attributes.withExpiry(0, Attributes.millis("ttl", ttl)));
  }

  /** For queue groups, 0 to 3; higher goes first. */
  public ProducerRecord withPriority(int priority) {
    return with(attributes.withPriority(priority));
  }

  private ProducerRecord with(Attributes attributes) {
    return new ProducerRecord(topic, partition, timestamp, key, value, headers, attributes);
  }

  private ProducerRecord plus(RecordHeader header) {
    return new ProducerRecord(
        topic,
        partition,
        timestamp,
        key,
        value,
        Stream.concat(headers.stream(), Stream.of(header)).toList(),
        attributes);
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

  /** The headers in order, and behind them those of its id, times and priority. */
  public List<RecordHeader> headers() {
    return attributes.any() ? attributes.addTo(headers, partition) : headers;
  }

  Attributes attributes() {
    return attributes;
  }

  /** A copy of what chooses its partition: the key, or else the id. */
  byte @Nullable [] placedBy() {
    if (key != null) {
      return key.clone();
    }
    return attributes.id().isEmpty() ? null : attributes.id().getBytes(UTF_8);
  }
}

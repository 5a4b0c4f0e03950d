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

/**
 * A message to send. Each {@code with} method returns a copy. You can reuse the key and value
 * arrays as soon as {@code send} returns.
 */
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
          "mq-hops",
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

  /**
   * Creates a message without a key. In a compacted topic, a null value is a tombstone that deletes
   * the message's key.
   */
  public static ProducerRecord of(String topic, byte @Nullable [] value) {
    return new ProducerRecord(topic, -1, -1, null, value, List.of(), Attributes.NONE);
  }

  /** Creates a message with a UTF-8 string value. */
  public static ProducerRecord of(String topic, String value) {
    return of(topic, value.getBytes(UTF_8));
  }

  /**
   * Copies the key, value and headers of a consumed message. The ID, delay, TTL, priority and
   * dead-letter headers are not copied.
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
   * Creates a dead-letter message for a consumer group, in the format that the broker uses for
   * queue groups.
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

  /**
   * Returns a copy with this key. Messages with the same key go to the same partition, in order.
   */
  public ProducerRecord withKey(byte @Nullable [] key) {
    return new ProducerRecord(topic, partition, timestamp, key, value, headers, attributes);
  }

  /** Returns a copy with this key, encoded as UTF-8. */
  public ProducerRecord withKey(String key) {
    return withKey(key.getBytes(UTF_8));
  }

  /** Returns a copy with this value. */
  public ProducerRecord withValue(byte @Nullable [] value) {
    return new ProducerRecord(topic, partition, timestamp, key, value, headers, attributes);
  }

  /** Returns a copy that goes to this partition, regardless of its key. */
  public ProducerRecord withPartition(int partition) {
    Require.range("partition", partition, 0, Integer.MAX_VALUE);
    return new ProducerRecord(topic, partition, timestamp, key, value, headers, attributes);
  }

  /** Returns a copy with this timestamp in Unix milliseconds. The default is the send time. */
  public ProducerRecord withTimestamp(long timestamp) {
    Require.range("timestamp", timestamp, 0, Long.MAX_VALUE);
    return new ProducerRecord(topic, partition, timestamp, key, value, headers, attributes);
  }

  /**
   * Returns a copy with one more header.
   *
   * <p>The prefix {@code mq-} is reserved. A consumed message's expiration, priority and
   * dead-letter headers are dropped, and the producer warns about the first dropped expiration or
   * priority. Any other name with that prefix is rejected, including {@code mq-id}. To forward a
   * consumed message, use {@link #copyOf}.
   */
  public ProducerRecord withHeader(String name, byte @Nullable [] value) {
    if (name.equals("mq-delay") || name.equals("mq-deliver-at")) {
      throw new IllegalArgumentException(
          "header '" + name + "' is reserved: call withDelay or withDeliverAt instead");
    }
    if (name.equals("mq-id")) {
      throw new IllegalArgumentException(
          "header 'mq-id' is reserved: call withId instead, or copyOf to forward a message");
    }
    if (LEFT_OUT.contains(name)) {
      return with(attributes.ignoring(name));
    }
    if (name.startsWith(RESERVED_PREFIX)) {
      throw new IllegalArgumentException(
          "header '" + name + "' uses the reserved prefix mq-: choose another name");
    }
    return plus(new RecordHeader(name, value));
  }

  /**
   * Returns a copy with one more header, encoded as UTF-8. See {@link #withHeader(String, byte[])}
   * for reserved names.
   */
  public ProducerRecord withHeader(String name, String value) {
    return withHeader(name, value.getBytes(UTF_8));
  }

  /** Returns a copy without any headers of this name. */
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
   * Returns a copy with a deduplication ID. The broker drops messages that repeat the ID within the
   * topic's {@code dedup.window.ms}. If there is no key, the ID selects the partition.
   */
  public ProducerRecord withId(String id) {
    return with(attributes.withId(id));
  }

  /** Returns a copy that is not delivered before this time. This replaces any delay. */
  public ProducerRecord withDeliverAt(Instant time) {
    return with(attributes.withDelivery(Attributes.millis("deliverAt", time), 0));
  }

  /**
   * Returns a copy that is delivered after this delay, counted from when the broker receives it.
   */
  public ProducerRecord withDelay(Duration delay) {
    return with(attributes.withDelivery(0, Attributes.millis("delay", delay)));
  }

  /** Returns a copy that expires at this time. This replaces any TTL. */
  public ProducerRecord withExpiresAt(Instant time) {
    return with(attributes.withExpiry(Attributes.millis("expiresAt", time), 0));
  }

  /** Returns a copy with a time to live, counted from its delivery time by this machine's clock. */
  public ProducerRecord withTtl(Duration ttl) {
    return with(attributes.withExpiry(0, Attributes.millis("ttl", ttl)));
  }

  /** Returns a copy with a priority from 0 to 3. Queue groups deliver higher priorities first. */
  public ProducerRecord withPriority(int priority) {
    return with(attributes.withPriority(priority));
  }

  /**
   * Returns a copy that only this queue group runs, for tools that replay dead-lettered jobs. Its
   * ID is not deduplicated, and consumer groups still receive it. A cluster below feature level 5
   * delivers it to every group.
   */
  public ProducerRecord withReplayGroup(String group) {
    return with(attributes.withReplayGroup(group));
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

  /** Returns the topic name. */
  public String topic() {
    return topic;
  }

  /** Returns the partition, or -1 if the producer chooses it. */
  public int partition() {
    return partition;
  }

  /** Returns the timestamp in Unix milliseconds, or -1 if the send time is used. */
  public long timestamp() {
    return timestamp;
  }

  /** Returns the key, or null if there is none. */
  public byte @Nullable [] key() {
    return key;
  }

  /** Returns the value, or null if there is none. */
  public byte @Nullable [] value() {
    return value;
  }

  /** Returns the headers in order, followed by those that carry the ID, delay, TTL and priority. */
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

package io.pulsemq.spring;

import org.springframework.messaging.MessageHeaders;

/** The header names under which {@code Message} and {@code @Header} expose a message's metadata. */
public final class MqHeaders {
  /** The destination topic, as a {@code String}. */
  public static final String TOPIC = "mq_topic";

  /** The destination partition, as an {@code Integer}. */
  public static final String PARTITION = "mq_partition";

  /** The key of a sent or received message, as bytes or a {@code String}. */
  public static final String KEY = "mq_key";

  /** The topic that a message was read from, as a {@code String}. */
  public static final String RECEIVED_TOPIC = "mq_receivedTopic";

  /** The partition that a message was read from, as an {@code Integer}. */
  public static final String RECEIVED_PARTITION = "mq_receivedPartition";

  /** The message's timestamp in Unix milliseconds, as a {@code Long}. */
  public static final String RECEIVED_TIMESTAMP = "mq_receivedTimestamp";

  /** The message's offset, as a {@code Long}. */
  public static final String OFFSET = "mq_offset";

  /** The attempt number, starting at 1, as an {@code Integer}. */
  public static final String DELIVERY_ATTEMPT = "mq_deliveryAttempt";

  private MqHeaders() {}

  /** Whether a header travels in the record. */
  static boolean isMapped(String name) {
    return !name.startsWith("mq_")
        && !name.equals(MessageHeaders.ID)
        && !name.equals(MessageHeaders.TIMESTAMP);
  }
}

package io.pulsemq.spring;

import org.springframework.messaging.MessageHeaders;

/**
 * The names under which a {@code Message} and {@code @Header} have what is not a record's header.
 */
public final class MqHeaders {
  /** Where a message is to go: a String. */
  public static final String TOPIC = "mq_topic";

  /** Where a message is to go: an Integer. */
  public static final String PARTITION = "mq_partition";

  /** The key, in both directions: bytes or text. */
  public static final String KEY = "mq_key";

  /** Where a record was read: a String. */
  public static final String RECEIVED_TOPIC = "mq_receivedTopic";

  /** Where a record was read: an Integer. */
  public static final String RECEIVED_PARTITION = "mq_receivedPartition";

  /** A record's time in Unix milliseconds: a Long. */
  public static final String RECEIVED_TIMESTAMP = "mq_receivedTimestamp";

  /** A record's offset: a Long. */
  public static final String OFFSET = "mq_offset";

  /** How often a record has been delivered, with this time: an Integer. */
  public static final String DELIVERY_ATTEMPT = "mq_deliveryAttempt";

  private MqHeaders() {}

  /** Whether a header travels in the record. */
  static boolean isMapped(String name) {
    return !name.startsWith("mq_")
        && !name.equals(MessageHeaders.ID)
        && !name.equals(MessageHeaders.TIMESTAMP);
  }
}

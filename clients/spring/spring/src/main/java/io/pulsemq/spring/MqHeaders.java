package io.pulsemq.spring;

/** The header names under which {@code Message} and {@code @Header} expose a message's metadata. */
public final class MqHeaders {
  /** The destination topic, as a {@code String}. */
  public static final String TOPIC = "mq_topic";

  /** The destination partition, as an {@code Integer}. */
  public static final String PARTITION = "mq_partition";

  /** The key of a sent or received message, as bytes or a {@code String}. */
  public static final String KEY = "mq_key";

  /** The deduplication ID of a message to send, as a {@code String}. */
  public static final String ID = "mq_id";

  /** The delay of a message to send, as a {@code Duration} or in milliseconds. */
  public static final String DELAY = "mq_delay";

  /** The delivery time of a message to send, as an {@code Instant} or in Unix milliseconds. */
  public static final String DELIVER_AT = "mq_deliverAt";

  /** The time to live of a message to send, as a {@code Duration} or in milliseconds. */
  public static final String TTL = "mq_ttl";

  /** The expiration time of a message to send, as an {@code Instant} or in Unix milliseconds. */
  public static final String EXPIRES_AT = "mq_expiresAt";

  /** The priority of a message to send, from 0 to 3. */
  public static final String PRIORITY = "mq_priority";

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

  /** The type name that selects an {@link MqHandler}. It is sent as an ordinary header. */
  public static final String TYPE = "pulsemq-type";

  private MqHeaders() {}
}

package io.pulsemq.consumer;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.pulsemq.Partition;
import io.pulsemq.RecordHeader;
import java.util.List;
import java.util.Optional;
import org.jspecify.annotations.Nullable;

/**
 * A message read from a topic. A null key or value is distinct from an empty one.
 *
 * @param leaderEpoch the epoch of the leader that stored the message
 * @param timestamp the message's timestamp in Unix milliseconds
 */
public record ConsumerRecord(
    Partition partition,
    long offset,
    int leaderEpoch,
    long timestamp,
    byte @Nullable [] key,
    byte @Nullable [] value,
    List<RecordHeader> headers) {
  /** Returns the topic name. */
  public String topic() {
    return partition.topic();
  }

  /** Returns the key decoded as UTF-8, or null if there is no key. */
  public @Nullable String keyText() {
    return key == null ? null : new String(key, UTF_8);
  }

  /** Returns the value decoded as UTF-8, or null if there is no value. */
  public @Nullable String text() {
    return value == null ? null : new String(value, UTF_8);
  }

  /** Returns the value of the last header with this name, decoded as UTF-8. */
  public Optional<String> header(String name) {
    return headers.stream()
        .filter(header -> header.name().equals(name))
        .reduce((earlier, later) -> later)
        .map(RecordHeader::text);
  }

  /**
   * Returns the topic, partition and offset. The key and value are omitted, so it is safe to log.
   */
  @Override
  public String toString() {
    return partition + "@" + offset;
  }
}

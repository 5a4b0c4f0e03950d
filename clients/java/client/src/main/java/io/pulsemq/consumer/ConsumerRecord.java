package io.pulsemq.consumer;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.pulsemq.Partition;
import io.pulsemq.RecordHeader;
import java.util.List;
import java.util.Optional;
import org.jspecify.annotations.Nullable;

/**
 * A record that was read. Null and empty keys and values are different.
 *
 * @param leaderEpoch the epoch of the leader that appended it
 * @param timestamp Unix milliseconds
 */
public record ConsumerRecord(
    Partition partition,
    long offset,
    int leaderEpoch,
    long timestamp,
    byte @Nullable [] key,
    byte @Nullable [] value,
    List<RecordHeader> headers) {
  /** The topic's name. */
  public String topic() {
    return partition.topic();
  }

  /** The key as UTF-8. */
  public @Nullable String keyText() {
    return key == null ? null : new String(key, UTF_8);
  }

  /** The value as UTF-8. */
  public @Nullable String text() {
    return value == null ? null : new String(value, UTF_8);
  }

  /** The value of the last header of this name, as UTF-8. */
  public Optional<String> header(String name) {
    return headers.stream()
        .filter(header -> header.name().equals(name))
        .reduce((earlier, later) -> later)
        .map(RecordHeader::text);
  }

  /** Where it is, and nothing of what it holds. */
  @Override
  public String toString() {
    return partition + "@" + offset;
  }
}

package io.pulsemq.admin;

import io.pulsemq.RecordHeader;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import org.jspecify.annotations.Nullable;

/**
 * One page of what waits for a topic.
 *
 * @param waiting all records; for a while it may include cancelled ones
 * @param cursor names the next page; null on the last
 * @param schedules on the first page: each with what it delivers next
 */
public record Scheduled(
    long waiting,
    List<Waiting> records,
    byte @Nullable [] cursor,
    Map<Schedule, Waiting> schedules) {
  /** A record that is not due yet. With partition -1 its key decides. */
  public record Waiting(
      Instant due,
      int partition,
      byte @Nullable [] key,
      byte[] value,
      List<RecordHeader> headers) {}
}

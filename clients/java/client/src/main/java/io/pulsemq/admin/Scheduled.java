package io.pulsemq.admin;

import io.pulsemq.RecordHeader;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import org.jspecify.annotations.Nullable;

/**
 * One page of a topic's delayed messages.
 *
 * @param waiting the total number of delayed messages, which may include recently canceled ones
 * @param cursor the cursor for the next page, or null on the last page
 * @param schedules the cron schedules and their next messages, on the first page only
 */
public record Scheduled(
    long waiting,
    List<Waiting> records,
    byte @Nullable [] cursor,
    Map<Schedule, Waiting> schedules) {
  /** A message that is not due yet. A partition of -1 means that the key selects the partition. */
  public record Waiting(
      Instant due,
      int partition,
      byte @Nullable [] key,
      byte[] value,
      List<RecordHeader> headers) {}
}

package io.pulsemq.producer;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.pulsemq.RecordHeader;
import io.pulsemq.internal.Require;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/**
 * "Attributes of messages" in docs/protocol/behaviour.md. Times are milliseconds; what is empty or
 * zero is not set.
 */
record Attributes(
    String id,
    long deliverAt,
    long delay,
    long expiresAt,
    long ttl,
    int priority,
    String replayGroup,
    List<String> ignoredHeaders) {
  static final Attributes NONE = new Attributes("", 0, 0, 0, 0, 0, "", List.of());
  private static final Duration SPAN_MAX = Duration.ofMillis(9_000_000_000_000L);

  Attributes {
    Require.range("the ID's length in bytes", id.getBytes(UTF_8).length, 0, 255);
    Require.range("priority", priority, 0, 3);
  }

  /** Rounds up, so that nothing comes early. */
  static long millis(String name, Duration span) {
    return Require.within(name, span, Duration.ZERO, SPAN_MAX).plusNanos(999_999).toMillis();
  }

  static long millis(String name, Instant time) {
    Require.within(name, time, Instant.MIN, Instant.EPOCH.plus(SPAN_MAX));
    return time.isAfter(Instant.EPOCH) ? millis(name, Duration.between(Instant.EPOCH, time)) : 1;
  }

  Attributes withId(String id) {
    return new Attributes(
        id, deliverAt, delay, expiresAt, ttl, priority, replayGroup, ignoredHeaders);
  }

  Attributes withDelivery(long deliverAt, long delay) {
    return new Attributes(
        id, deliverAt, delay, expiresAt, ttl, priority, replayGroup, ignoredHeaders);
  }

  Attributes withExpiry(long expiresAt, long ttl) {
    return new Attributes(
        id, deliverAt, delay, expiresAt, ttl, priority, replayGroup, ignoredHeaders);
  }

  Attributes withPriority(int priority) {
    return new Attributes(
        id, deliverAt, delay, expiresAt, ttl, priority, replayGroup, ignoredHeaders);
  }

  Attributes withReplayGroup(String replayGroup) {
    return new Attributes(
        id, deliverAt, delay, expiresAt, ttl, priority, replayGroup, ignoredHeaders);
  }

  /** Notes that the application set an attribute's header itself, which has no effect. */
  Attributes ignoring(String header) {
    List<String> ignored = Stream.concat(ignoredHeaders.stream(), Stream.of(header)).toList();
    return new Attributes(id, deliverAt, delay, expiresAt, ttl, priority, replayGroup, ignored);
  }

  /** Returns a warning about an ignored header whose attribute is not set either, or null. */
  @Nullable String warning() {
    for (String header : ignoredHeaders) {
      String method =
          switch (header) {
            case "mq-expires-at" -> expiresAt == 0 && ttl == 0 ? "withTtl or withExpiresAt" : null;
            case "mq-priority" -> priority == 0 ? "withPriority" : null;
            default -> null;
          };
      if (method != null) {
        return "header '" + header + "' is not sent: call ProducerRecord." + method + " instead";
      }
    }
    return null;
  }

  boolean any() {
    return !id.isEmpty()
        || scheduled()
        || expiresAt != 0
        || ttl != 0
        || priority != 0
        || !replayGroup.isEmpty();
  }

  boolean scheduled() {
    return deliverAt != 0 || delay != 0;
  }

  /** The headers of a record that is sent now. */
  List<RecordHeader> addTo(List<RecordHeader> own, int partition) {
    List<RecordHeader> headers = new ArrayList<>(own);
    if (!id.isEmpty()) {
      headers.add(RecordHeader.of("mq-id", id));
    }
    long due = deliverAt != 0 ? deliverAt : System.currentTimeMillis() + delay;
    add(headers, "mq-deliver-at", deliverAt);
    add(headers, "mq-delay", delay);
    add(headers, "mq-expires-at", ttl != 0 ? due + ttl : expiresAt);
    add(headers, "mq-priority", priority);
    if (!replayGroup.isEmpty()) {
      headers.add(RecordHeader.of("mq-group", replayGroup));
    }
    if (scheduled() && partition >= 0) {
      headers.add(RecordHeader.of("mq-deliver-partition", Integer.toString(partition)));
    }
    return headers;
  }

  private static void add(List<RecordHeader> headers, String name, long number) {
    if (number != 0) {
      headers.add(RecordHeader.of(name, Long.toString(number)));
    }
  }
}

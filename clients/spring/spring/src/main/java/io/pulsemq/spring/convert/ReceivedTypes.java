package io.pulsemq.spring.convert;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.pulsemq.RecordHeader;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.spring.MqHeaders;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.WeakHashMap;
import org.jspecify.annotations.Nullable;

/** For internal use. Recognizes a type header that was copied to a payload of another type. */
public final class ReceivedTypes {
  /** The headers that select a handler by default. */
  public static final List<String> HEADERS = List.of(MqHeaders.TYPE, "__TypeId__");

  /** Arrays are compared by identity, so a value that the application created is never a key. */
  private static final Map<byte[], List<String>> NAMES =
      Collections.synchronizedMap(new WeakHashMap<>());

  private ReceivedTypes() {}

  /** Remembers the payload class that a record's type headers describe. */
  public static void remember(ConsumerRecord record, Class<?> type) {
    for (RecordHeader header : record.headers()) {
      if (header.value() != null && HEADERS.contains(header.name())) {
        // A listener can take both the decoded payload and the raw one.
        NAMES.merge(header.value(), TypeNames.of(type), (old, now) -> now.isEmpty() ? old : now);
      }
    }
  }

  /** Returns whether a header was received with another type than this payload's. */
  public static boolean isStale(String name, @Nullable Object value, Object payload) {
    if (!HEADERS.contains(name) || !(value instanceof byte[] bytes)) {
      return false;
    }
    List<String> received = NAMES.get(bytes);
    List<String> sent = TypeNames.of(payload.getClass());
    return received != null && !received.equals(sent) && !sent.contains(new String(bytes, UTF_8));
  }
}

package io.pulsemq.spring.listener;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.Map;
import org.jspecify.annotations.Nullable;
import org.springframework.messaging.MessageHeaders;

/** The headers of a received message. Values are bytes, which are decoded when read as strings. */
final class ReceivedHeaders extends MessageHeaders {
  private static final long serialVersionUID = 1;

  ReceivedHeaders(Map<String, Object> headers) {
    super(headers);
  }

  @Override
  public <T> @Nullable T get(Object key, Class<T> type) {
    return type == String.class && get(key) instanceof byte[] bytes
        ? type.cast(new String(bytes, UTF_8))
        : super.get(key, type);
  }
}

package io.pulsemq.test;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.Map;

/**
 * A message that {@link TestBroker#messages} has read. The key, the value and header values can be
 * null. If a header is repeated, the map has its last value.
 */
public record SentMessage(
    int partition, long offset, byte[] key, byte[] value, Map<String, byte[]> headers) {
  /** Returns the value as UTF-8 text, or null. */
  public String text() {
    return decode(value);
  }

  /** Returns the key as UTF-8 text, or null. */
  public String keyText() {
    return decode(key);
  }

  /** Returns a header's value as UTF-8 text, or null. */
  public String header(String name) {
    return decode(headers.get(name));
  }

  private static String decode(byte[] bytes) {
    return bytes == null ? null : new String(bytes, UTF_8);
  }
}

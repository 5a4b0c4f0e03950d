package io.pulsemq.internal;

import io.pulsemq.consumer.ConsumerRecord;
import java.util.HexFormat;
import org.jspecify.annotations.Nullable;

/** Reads a string that was sent as plain text or as JSON. It does not need Jackson. */
public final class StringPayload {
  private static final String ESCAPES = "\"\\/bfnrt";
  private static final String ESCAPED = "\"\\/\b\f\n\r\t";

  private StringPayload() {}

  /** Returns a message's text, without JSON's quoting if its producer marked it as JSON. */
  public static @Nullable String of(ConsumerRecord record) {
    String text = record.text();
    return text != null && "string".equals(record.header("json-type").orElse(null))
        ? unquote(text)
        : text;
  }

  /** Text that is not a JSON string is unchanged, because the header may have been forwarded. */
  private static String unquote(String text) {
    int end = text.length() - 1;
    if (end < 1 || text.charAt(0) != '"' || text.charAt(end) != '"') {
      return text;
    }
    var result = new StringBuilder(end);
    int at = 1;
    while (at < end) {
      char c = text.charAt(at++);
      if (c == '"') {
        return text;
      } else if (c != '\\') {
        result.append(c);
      } else if (at < end && ESCAPES.indexOf(text.charAt(at)) >= 0) {
        result.append(ESCAPED.charAt(ESCAPES.indexOf(text.charAt(at++))));
      } else if (at + 5 <= end
          && text.charAt(at) == 'u'
          && text.substring(at + 1, at + 5).chars().allMatch(HexFormat::isHexDigit)) {
        result.append((char) HexFormat.fromHexDigits(text, at + 1, at + 5));
        at += 5;
      } else {
        return text;
      }
    }
    return result.toString();
  }
}

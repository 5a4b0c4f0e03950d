package io.pulsemq.test;

import java.nio.CharBuffer;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/**
 * A value in a response from the broker, which is trusted to be valid JSON. A JSON library would
 * change what Spring Boot detects on the class path of the application under test.
 */
record Json(String text, List<Json> items, Map<String, Json> fields) {
  private static final Json NULL = scalar(null);

  static Json parse(String document) {
    return read(CharBuffer.wrap(document));
  }

  static String quote(String text) {
    var quoted = new StringBuilder("\"");
    text.chars().forEach(c -> quoted.append("\\u%04x".formatted(c)));
    return quoted.append('"').toString();
  }

  boolean has(String field) {
    return fields.containsKey(field);
  }

  /** Returns a field. A missing field has no items, and its text is null. */
  Json get(String field) {
    return fields.getOrDefault(field, NULL);
  }

  long number(String field) {
    return Long.parseLong(get(field).text);
  }

  private static Json scalar(String text) {
    return new Json(text, List.of(), Map.of());
  }

  private static Json read(CharBuffer in) {
    char first = peek(in);
    if (first != '{' && first != '[') {
      return scalar(first == '"' ? readString(in) : readLiteral(in));
    }
    var container = new Json(null, new ArrayList<>(), new HashMap<>());
    in.get();
    while (peek(in) != (first == '{' ? '}' : ']')) {
      if (first == '{') {
        container.fields.put(readString(in), read(in));
      } else {
        container.items.add(read(in));
      }
    }
    in.get();
    return container;
  }

  /** Skips white space and separators, and returns the next character. */
  private static char peek(CharBuffer in) {
    while (" \t\r\n,:".indexOf(in.charAt(0)) >= 0) {
      in.get();
    }
    return in.charAt(0);
  }

  private static String readLiteral(CharBuffer in) {
    var text = new StringBuilder();
    do {
      text.append(in.get());
    } while (" \t\r\n,]}".indexOf(in.charAt(0)) < 0);
    return "null".contentEquals(text) ? null : text.toString();
  }

  private static String readString(CharBuffer in) {
    var text = new StringBuilder();
    in.get();
    for (char c = in.get(); c != '"'; c = in.get()) {
      text.append(c == '\\' ? readEscape(in) : c);
    }
    return text.toString();
  }

  private static char readEscape(CharBuffer in) {
    char kind = in.get();
    if (kind == 'u') {
      char[] digits = new char[4];
      in.get(digits);
      return (char) Integer.parseInt(new String(digits), 16);
    }
    int control = "bfnrt".indexOf(kind);
    return control < 0 ? kind : "\b\f\n\r\t".charAt(control);
  }
}

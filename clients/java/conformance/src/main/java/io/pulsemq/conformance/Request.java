package io.pulsemq.conformance;

import io.pulsemq.Partition;
import io.pulsemq.Position;
import java.time.Duration;
import java.time.Instant;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Function;
import java.util.stream.Collectors;
import org.jspecify.annotations.Nullable;

/** One line from the runner: {@code ID OBJECT VERB NAME=VALUE...}. */
record Request(String id, String object, String verb, Map<String, String> fields) {
  static Request parse(String line) {
    String[] words = line.split(" ");
    Map<String, String> fields =
        Arrays.stream(words)
            .skip(3)
            .map(word -> word.split("=", 2))
            .collect(Collectors.toMap(pair -> pair[0], pair -> pair[1]));
    return new Request(words[0], words[1], words[2], fields);
  }

  Optional<String> option(String name) {
    return Optional.ofNullable(fields.get(name));
  }

  String text(String name) {
    return fields.getOrDefault(name, "");
  }

  Optional<Integer> number(String name) {
    return option(name).map(Integer::valueOf);
  }

  Optional<Duration> duration(String name) {
    return number(name).map(Duration::ofMillis);
  }

  Optional<Instant> time(String name) {
    return option(name).map(Long::valueOf).map(Instant::ofEpochMilli);
  }

  Duration timeout() {
    return duration("timeout").orElse(Duration.ofSeconds(30));
  }

  List<String> list(String name) {
    return text(name).isEmpty() ? List.of() : List.of(text(name).split(","));
  }

  List<String[]> pairs(String name) {
    return list(name).stream().map(pair -> pair.split(":", 2)).toList();
  }

  Partition partition() {
    return new Partition(text("topic"), number("partition").orElseThrow());
  }

  Optional<Position> position(String name) {
    return option(name)
        .map(
            value ->
                switch (value) {
                  case "earliest" -> Position.EARLIEST;
                  case "latest" -> Position.LATEST;
                  case "stop" -> null;
                  default ->
                      Position.time(
                          Instant.ofEpochMilli(Long.parseLong(value.substring("time:".length()))));
                });
  }

  Position offset() {
    return Position.offset(Long.parseLong(text("offset")));
  }

  static byte @Nullable [] bytes(String text) {
    return text.equals("null") ? null : HexFormat.of().parseHex(text.substring(1));
  }

  static String hex(byte @Nullable [] bytes) {
    return bytes == null ? "null" : "x" + HexFormat.of().formatHex(bytes);
  }

  static <T> String join(List<T> items, Function<T, ?> part) {
    return items.stream().map(part).map(String::valueOf).collect(Collectors.joining(","));
  }
}

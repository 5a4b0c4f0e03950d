package io.pulsemq.admin;

import io.pulsemq.internal.Require;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.StringJoiner;
import java.util.TreeMap;
import java.util.regex.Pattern;

/**
 * The definition of a new topic. A partition or replica count of 0 selects the broker's default.
 */
public record NewTopic(String name, int partitions, int replicas, Map<String, String> settings) {
  private static final Pattern QUANTITY = Pattern.compile("(\\d{1,18}) *([a-z]*)");
  private static final Map<String, Long> NANOSECONDS =
      Map.of(
          "ns", 1L,
          "us", 1000L,
          "", 1_000_000L,
          "ms", 1_000_000L,
          "s", 1_000_000_000L,
          "m", 60_000_000_000L,
          "h", 3_600_000_000_000L,
          "d", 86_400_000_000_000L);
  private static final Map<String, Long> BYTES =
      Map.of("", 1L, "k", 1L << 10, "m", 1L << 20, "g", 1L << 30, "t", 1L << 40);

  /** Validates the counts and copies the settings. */
  public NewTopic {
    Require.range("partitions", partitions, 0, Integer.MAX_VALUE);
    Require.range("replicas", replicas, 0, Short.MAX_VALUE);
    settings = Map.copyOf(settings);
  }

  /** Defines a topic with the broker's default settings. */
  public NewTopic(String name, int partitions) {
    this(name, partitions, 0, Map.of());
  }

  /**
   * Returns a copy with one more setting. The settings are listed in
   * docs/protocol/topic-settings.md.
   */
  public NewTopic with(String key, String value) {
    Map<String, String> more = new HashMap<>(settings);
    more.put(key, value);
    return new NewTopic(name, partitions, replicas, more);
  }

  /** Describes how an existing topic differs from this definition, or returns an empty string. */
  public String differencesFrom(TopicInfo topic) {
    var text = new StringJoiner("; ");
    changedSettings(topic)
        .forEach(
            (key, value) -> {
              String current = topic.settings().getOrDefault(key, "");
              text.add("%s is '%s', not '%s'".formatted(key, current, value));
            });
    if (partitions != 0 && partitions != topic.partitions()) {
      text.add("the partition count is " + topic.partitions() + ", not " + partitions);
    }
    if (replicas != 0 && replicas != topic.replicas()) {
      text.add("the replication factor is " + topic.replicas() + ", not " + replicas);
    }
    return text.toString();
  }

  Map<String, String> changedSettings(TopicInfo topic) {
    return changedSettings(settings, topic.settings());
  }

  static Map<String, String> changedSettings(
      Map<String, String> wanted, Map<String, String> existing) {
    Map<String, String> changed = new TreeMap<>(wanted);
    existing.forEach(
        (key, current) ->
            changed.computeIfPresent(
                key, (k, v) -> normalize(key, v).equals(normalize(key, current)) ? null : v));
    return changed;
  }

  /** Converts durations and sizes to numbers, because the broker reports "60000" as "1m". */
  private static String normalize(String key, String value) {
    boolean size = key.endsWith(".bytes");
    if (!size && !key.endsWith(".ms")) {
      return value.strip();
    }
    Map<String, Long> units = size ? BYTES : NANOSECONDS;
    List<String> steps = new ArrayList<>();
    for (String item : value.strip().toLowerCase(Locale.ROOT).replaceAll("i?b$", "").split(",")) {
      long sum =
          QUANTITY
              .matcher(item)
              .results()
              .mapToLong(m -> Long.parseLong(m.group(1)) * units.getOrDefault(m.group(2), -1L))
              .sum();
      steps.add(QUANTITY.matcher(item).replaceAll("").trim() + sum);
    }
    // A backoff's last step repeats anyway, so the broker reports "1s,5s,5s" as "1s,5s".
    while (steps.size() > 1 && steps.getLast().equals(steps.get(steps.size() - 2))) {
      steps.removeLast();
    }
    return String.join(",", steps);
  }
}

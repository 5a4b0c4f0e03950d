package io.pulsemq.admin;

import io.pulsemq.internal.Require;
import java.util.HashMap;
import java.util.Map;

/** A topic to create. Zero partitions or replicas take the broker's default. */
public record NewTopic(String name, int partitions, int replicas, Map<String, String> settings) {
  /** Checks the numbers and copies the settings. */
  public NewTopic {
    Require.range("partitions", partitions, 0, Integer.MAX_VALUE);
    Require.range("replicas", replicas, 0, Short.MAX_VALUE);
    settings = Map.copyOf(settings);
  }

  /** A topic with the broker's default settings. */
  public NewTopic(String name, int partitions) {
    this(name, partitions, 0, Map.of());
  }

  /** A copy with one more setting of docs/protocol/topic-settings.md. */
  public NewTopic with(String key, String value) {
    Map<String, String> more = new HashMap<>(settings);
    more.put(key, value);
    return new NewTopic(name, partitions, replicas, more);
  }
}

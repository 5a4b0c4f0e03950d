package io.pulsemq.admin;

import io.pulsemq.internal.Require;
import java.util.HashMap;
import java.util.Map;

/**
 * The definition of a new topic. A partition or replica count of 0 selects the broker's default.
 */
public record NewTopic(String name, int partitions, int replicas, Map<String, String> settings) {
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
}

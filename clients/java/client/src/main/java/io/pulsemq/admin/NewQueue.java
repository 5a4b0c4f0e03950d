package io.pulsemq.admin;

import io.pulsemq.internal.Require;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * The definition of a work queue, for {@link Admin#declareQueue} or as a Spring bean.
 *
 * @param settings the queue group's settings, which override the topic's retry policy
 */
public record NewQueue(NewTopic topic, String group, Map<String, String> settings) {
  /** Validates and copies the settings. */
  public NewQueue {
    settings = Map.copyOf(settings);
    if (settings.containsKey("paused")) {
      throw new IllegalArgumentException(
          "queue group '"
              + group
              + "' cannot declare 'paused', because a restart would undo an operator's change:"
              + " call pauseQueue or resumeQueue instead");
    }
    if (topic.name().equals(settings.get("dead.letter.topic"))) {
      throw new IllegalArgumentException(
          "topic '" + topic.name() + "' cannot be its own dead-letter topic");
    }
  }

  /** Defines a queue whose topic has the default partition count. */
  public NewQueue(String topic, String group) {
    this(new NewTopic(topic, 0), group);
  }

  /** Defines a queue and its topic. */
  public NewQueue(NewTopic topic, String group) {
    this(topic, group, Map.of());
  }

  /** Returns a copy that gives each job this many attempts, including the first. */
  public NewQueue withMaxAttempts(int attempts) {
    return with("queue.max.deliveries", Integer.toString(Require.positive("attempts", attempts)));
  }

  /** Returns a copy with these delays between attempts. The last delay repeats. */
  public NewQueue withBackoff(Duration first, Duration... later) {
    return with(
        "queue.backoff.ms",
        Stream.concat(Stream.of(first), Stream.of(later))
            .map(delay -> delay.toMillis() + "ms")
            .collect(Collectors.joining(",")));
  }

  /** Returns a copy with its own dead-letter topic, which is created if it is missing. */
  public NewQueue withDeadLetterTopic(String name) {
    return with("dead.letter.topic", name);
  }

  /** Returns a copy that runs only matching messages, such as {@code header.type=refund}. */
  public NewQueue withFilter(String filter) {
    return with("filter", filter);
  }

  /** Returns a copy that runs the jobs of each key one at a time and in order. */
  public NewQueue orderedByKey() {
    return with("order", "key");
  }

  /** Returns a copy with one more of the queue group settings in docs/CONFIG.md. */
  public NewQueue with(String key, String value) {
    Map<String, String> more = new HashMap<>(settings);
    more.put(key, value);
    return new NewQueue(topic, group, more);
  }
}

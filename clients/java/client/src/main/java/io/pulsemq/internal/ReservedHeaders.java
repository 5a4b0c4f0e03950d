package io.pulsemq.internal;

import java.util.List;

/** "Reserved headers" in docs/protocol/behaviour.md. */
public final class ReservedHeaders {
  private static final List<String> CONSUMABLE =
      List.of(
          "mq-topic",
          "mq-partition",
          "mq-offset",
          "mq-timestamp",
          "mq-group",
          "mq-attempts",
          "mq-reason",
          "mq-schedule",
          "mq-id",
          "mq-expires-at",
          "mq-priority");

  private ReservedHeaders() {}

  /** Returns whether this is a reserved header that a consumed message can have. */
  public static boolean isConsumable(String name) {
    return name.startsWith("mq-") && CONSUMABLE.contains(name);
  }

  /**
   * Returns whether the name of a consumable header is written in the application's source code.
   * Equal string literals are the same object, while a name that was consumed is a new one.
   */
  public static boolean isHandwritten(String name) {
    return CONSUMABLE.stream().anyMatch(literal -> literal == name);
  }
}

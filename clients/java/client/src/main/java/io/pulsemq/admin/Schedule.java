package io.pulsemq.admin;

/**
 * A cron schedule. Each occurrence sends one message, not one per node.
 *
 * @param name the schedule's name, unique within its topic
 * @param cron a cron expression: five fields, six with seconds first, or a shortcut such as
 *     {@code @daily}
 * @param timeZone an IANA time zone name, or an empty string for UTC
 */
public record Schedule(String name, String cron, String timeZone, CatchUp catchUp) {
  /**
   * The policy for occurrences that were missed during downtime: deliver the latest, all or none.
   */
  public enum CatchUp {
    LATEST,
    ALL,
    NONE
  }

  /** Defines a schedule in UTC that catches up on only the latest missed occurrence. */
  public Schedule(String name, String cron) {
    this(name, cron, "", CatchUp.LATEST);
  }
}

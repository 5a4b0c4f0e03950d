package io.pulsemq.admin;

/**
 * When a recurring schedule delivers, once in the whole cluster.
 *
 * @param name unique in its topic
 * @param cron five fields, six with seconds first, or one such as {@code @daily}
 * @param timeZone an IANA name; empty is UTC
 */
public record Schedule(String name, String cron, String timeZone, CatchUp catchUp) {
  /** Which of the times that passed in a downtime are delivered, in the wire's order. */
  public enum CatchUp {
    LATEST,
    ALL,
    NONE
  }

  /** In UTC, catching up on the latest time. */
  public Schedule(String name, String cron) {
    this(name, cron, "", CatchUp.LATEST);
  }
}

package io.pulsemq.producer;

import io.pulsemq.Partition;

/**
 * The broker's acknowledgment of a stored message.
 *
 * @param offset the message's offset, or -1 for a duplicate whose offset the broker no longer knows
 * @param timestamp the message's timestamp in Unix milliseconds, set by the broker if the topic is
 *     configured that way
 * @param duplicate whether the message was already stored by an earlier attempt or under the same
 *     ID
 * @param scheduled whether the message is delayed and therefore has no partition or offset yet
 */
public record SendResult(
    Partition partition,
    long offset,
    long timestamp,
    Durability durability,
    boolean duplicate,
    boolean scheduled) {
  /** How durable a message was when the broker acknowledged it. */
  public enum Durability {
    /** The message was in memory. */
    NONE,
    /** The message was written but not yet fsynced. */
    BATCH,
    /** The message was fsynced to disk. */
    SYNC
  }
}

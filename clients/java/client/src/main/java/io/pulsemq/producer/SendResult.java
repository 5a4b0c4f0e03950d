package io.pulsemq.producer;

import io.pulsemq.Partition;

/**
 * The broker's word that a record is stored.
 *
 * @param offset where it is; -1 for a duplicate so old that the broker no longer knows
 * @param timestamp its time in Unix milliseconds; the broker's if the topic says so
 * @param duplicate whether an earlier attempt had stored it, or a record with its id is there
 * @param scheduled whether it waits for its time, and has no partition and offset yet
 */
public record SendResult(
    Partition partition,
    long offset,
    long timestamp,
    Durability durability,
    boolean duplicate,
    boolean scheduled) {
  /** How far a record had come when it was acknowledged, in the order of the wire's numbers. */
  public enum Durability {
    /** In memory. */
    NONE,
    /** Written. */
    BATCH,
    /** Synced to disk. */
    SYNC
  }
}

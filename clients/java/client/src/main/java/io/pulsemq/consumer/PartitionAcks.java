package io.pulsemq.consumer;

import io.pulsemq.MqException;
import org.jspecify.annotations.Nullable;

/**
 * The state of the transactions that acknowledge one partition's records. The fetcher's monitor
 * guards it. A seek by the application replaces it.
 */
final class PartitionAcks {
  /** The first offset delivered since the takeover or the last seek, or -1. */
  long began = -1;

  /** The offset that the last transaction committed, or that the application skipped to. */
  long acked;

  /** The open transaction, or null. */
  @Nullable TransactionOffsets open;

  /** The offset that the open transaction commits, or that the last one tried to commit. */
  Place staged = Place.UNKNOWN;

  /** The lowest offset passed to a transaction since the last commit or rewind. */
  long first = Long.MAX_VALUE;

  /** Whether a transaction did not commit, so that the next poll must go back. */
  boolean rewind;

  /**
   * The offset of that transaction's last record, or -1 if it had none here. Later records are
   * rejected until this one is acknowledged again.
   */
  long failed;

  /** Whether that transaction may have committed, which only the broker can tell. */
  boolean unknown;

  boolean askingBroker;

  /** Whether the ack of a record that already counted as processed has been logged. */
  boolean warned;

  /** Why the broker could not be asked. The next poll throws it. */
  @Nullable MqException askFailure;

  /** Returns whether committing the processed offset could skip a transaction's record. */
  boolean blocked() {
    return open != null || rewind;
  }

  /** Notes a delivered record. After a truncation or reset, it can precede earlier ones. */
  void delivered(long offset) {
    began = began < 0 ? offset : Math.min(began, offset);
    acked = Math.min(acked, offset);
  }

  /** Returns whether a committed or open transaction has acknowledged the offset. */
  boolean covers(long offset) {
    return offset < coveredEnd();
  }

  /** Returns the first offset that no committed or open transaction has acknowledged. */
  long coveredEnd() {
    return open == null ? acked : Math.max(acked, staged.offset());
  }
}

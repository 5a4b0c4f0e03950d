package io.pulsemq.consumer;

import io.pulsemq.MqException;
import org.jspecify.annotations.Nullable;

/**
 * The state of the transactions that acknowledge one partition's records. The fetcher's monitor
 * guards it. A seek or a rewind replaces it.
 */
final class PartitionAcks {
  /** The records that the open transaction has acked. An abort opens them again. */
  final OpenRecords held = new OpenRecords();

  /** The open transaction, or null. */
  @Nullable TransactionOffsets open;

  /** The offset that the open transaction commits, or that the last one tried to commit. */
  Place staged = Place.UNKNOWN;

  /** An unfinished record before that offset that is no longer tracked as open, or -1. */
  long skipped = -1;

  /** Whether a transaction did not commit, so that the next read redelivers the open records. */
  boolean rewind;

  /** Whether that transaction may have committed, which only the broker can tell. */
  boolean unknown;

  boolean askingBroker;

  /** Why the broker could not be asked. The next poll throws it. */
  @Nullable MqException askFailure;

  /** Returns whether a transaction may still store an offset. */
  boolean inDoubt() {
    return open != null || unknown;
  }

  /** Returns whether a transaction is open, or its records await their redelivery. */
  boolean blocked() {
    return open != null || rewind;
  }

  /** Makes the open transaction fail if it would commit past this unfinished record. */
  void mustNotPass(long offset) {
    if (open != null && skipped < 0 && offset < staged.offset()) {
      skipped = offset;
    }
  }
}

package io.pulsemq.consumer;

import io.pulsemq.MqException;
import io.pulsemq.Position;
import io.pulsemq.protocol.Code;

/**
 * Takes a member's partitions back to the records whose transactions did not commit. The fetcher's
 * monitor guards it.
 */
final class Rewinds {
  private final Fetcher fetcher;
  private final GroupOffsets offsets;
  private final ReadPositions positions;
  private final HandlerCalls calls;

  /** Whether a partition may have to go back because its transaction did not commit. */
  private boolean rewinding;

  Rewinds(Fetcher fetcher, GroupOffsets offsets, ReadPositions positions, HandlerCalls calls) {
    this.fetcher = fetcher;
    this.offsets = offsets;
    this.positions = positions;
    this.calls = calls;
  }

  /** Makes the next poll look for partitions to rewind. The caller holds the monitor. */
  void check() {
    rewinding = true;
  }

  /**
   * Makes the next poll rewind every partition that has unprocessed records. An aborted
   * transaction's function may have failed before it acknowledged them. A partition with an open
   * transaction is left to that transaction.
   */
  void rewindUnprocessed() {
    synchronized (fetcher) {
      for (GroupOffsets.Progress progress : offsets.owned().values()) {
        boolean sought = progress.acks.began < 0;
        boolean unprocessed = progress.processed.offset() < progress.given.offset();
        if (unprocessed && !sought && !progress.acks.blocked()) {
          progress.needRewind(-1); // No record has failed, so any of them can be acknowledged.
          rewinding = true;
        }
      }
      fetcher.notifyAll();
    }
  }

  /** Returns false while the poll has to wait for the outcome of a transaction. */
  boolean rewindAll() {
    if (!rewinding) {
      return true;
    }
    boolean known = true;
    boolean delayed = false;
    for (GroupOffsets.Progress progress : offsets.owned().values()) {
      if (progress.lost || !progress.acks.rewind || progress.acks.open != null) {
        continue;
      }
      if (calls.busy().contains(progress.ownership.partition())) {
        delayed = true;
      } else if (progress.acks.unknown) {
        known = false;
        learnOutcome(progress);
      } else {
        rewind(progress);
      }
    }
    rewinding = delayed || !known;
    return known;
  }

  /** Keeps a pending rewind from repeating a record that the application has marked. */
  void skip(GroupOffsets.Progress progress, ConsumerRecord record) {
    PartitionAcks acks = progress.acks;
    if (!acks.rewind || acks.open != null || acks.unknown) {
      return;
    }
    if (acks.failed < 0) {
      // The abort happened in another partition. The rewind need not repeat this record.
      acks.acked = Math.max(acks.acked, record.offset() + 1);
      acks.first = acks.acked;
    } else if (record.offset() >= acks.first) {
      // The application skips a record whose transaction was aborted.
      acks.acked = record.offset() + 1;
      rewind(progress);
    }
  }

  private void rewind(GroupOffsets.Progress progress) {
    long offset = progress.resume();
    progress.acks.rewind = false;
    progress.acks.first = Long.MAX_VALUE;
    progress.processed = Place.at(offset);
    positions.move(progress, Position.offset(offset));
  }

  private void learnOutcome(GroupOffsets.Progress progress) {
    PartitionAcks acks = progress.acks;
    MqException failed = acks.askFailure;
    if (failed != null) {
      acks.askFailure = null;
      throw new PartitionException(progress.ownership.partition(), failed, false);
    }
    if (acks.askingBroker) {
      return;
    }
    acks.askingBroker = true;
    fetcher.loop.when(
        offsets.fetch(progress.ownership),
        found -> {
          acks.askingBroker = false;
          acks.unknown = false;
          if (progress.acks == acks && found.committed() >= acks.staged.offset()) {
            progress.transactionCommitted();
          }
        },
        failure -> {
          if (failure.code() == Code.STALE_EPOCH) {
            positions.lose(progress);
          } else if (!offsets.shouldRetry(failure)) {
            acks.askFailure = failure;
          }
          fetcher.loop.after(offsets.recover(progress, failure), () -> acks.askingBroker = false);
        });
  }
}

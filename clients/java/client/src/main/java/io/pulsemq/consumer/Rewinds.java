package io.pulsemq.consumer;

import io.pulsemq.MqException;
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

  /** Makes the next read redeliver a partition's open records. The caller holds the monitor. */
  void request(GroupOffsets.Progress progress) {
    progress.acks.rewind = true;
    rewinding = true;
  }

  /** Makes the next read look for partitions to rewind. The caller holds the monitor. */
  void check() {
    rewinding = true;
  }

  /**
   * Makes the next read rewind every partition that has open records. An aborted transaction's
   * function may have failed before it acknowledged them. A partition with an open transaction is
   * left to that transaction.
   */
  void rewindUnprocessed() {
    synchronized (fetcher) {
      for (GroupOffsets.Progress progress : offsets.owned().values()) {
        if (progress.isBusy() && progress.acks.open == null) {
          request(progress);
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

  private void rewind(GroupOffsets.Progress progress) {
    progress.acks = new PartitionAcks();
    positions.giveBack(progress, 0, Long.MAX_VALUE);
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

/** How transactions commit a member's offsets, and rewind its partitions when they abort. */

import { type Code, PulseError } from '../errors.js';
import type { ConsumerRecord } from '../records/record.js';
import { awaitedRetry, type RecordOwner, resumeOffset, type StagedOffset } from './acks.js';
import type { Fetcher } from './fetcher.js';
import type { Partition } from './partition.js';
import { keyOf } from './reading.js';

/** The parts of a group consumer that its transactions use. */
interface Host {
  autoCommit: boolean;
  fetcher: Fetcher;
  partitions: ReadonlyMap<string, Partition>;
  uncommitted: Set<Partition>;
  rewinding: Set<Partition>;
  lose(p: Partition): void;
  startCommitting(): void;
  /** Restarts the poll interval, and wakes a rebalance that is waiting. */
  transactionEnded(): void;
}

export class TransactionOffsets implements RecordOwner {
  private warnedLateAck = false;

  constructor(
    readonly group: string,
    private readonly host: Host,
  ) {}

  lose(p: Partition): void {
    this.host.lose(p);
  }

  /** Makes a transaction commit the offset after a record, or throws. */
  claim(record: ConsumerRecord, tx: object): StagedOffset {
    const { topic, partition, offset } = record;
    const refusal = (why: string, code: Code = 'INVALID_TRANSACTION_STATE'): PulseError => {
      const where = `offset ${String(offset)} of topic "${topic}" partition ${partition}`;
      return new PulseError(code, `cannot acknowledge ${where}: ${why}`);
    };
    const p = this.host.partitions.get(keyOf(record));
    if (!p) throw refusal('the consumer does not own the partition', 'STALE_EPOCH');
    const { acks } = p;
    if (offset < acks.floor) throw refusal('the consumer has already committed or skipped it');
    if (offset >= p.position.offset)
      throw refusal('the consumer has moved back, and will deliver the record again');
    if (acks.open && acks.open.tx !== tx) {
      this.needRewind(p, offset);
      throw refusal('another transaction is open on this partition; process its records in order');
    }
    if (acks.unknown !== undefined)
      throw refusal('the outcome of an earlier transaction is unknown; poll again');
    const failed = awaitedRetry(p);
    if (failed !== undefined && offset > failed && (acks.open?.position.offset ?? 0n) <= failed)
      throw refusal('the transaction for an earlier record was aborted; poll again');
    if (this.host.autoCommit && offset < p.processed.offset && !this.warnedLateAck) {
      this.warnedLateAck = true;
      process.emitWarning(
        'a transaction acked a record from an earlier poll, whose offset is also committed automatically; set commitInterval to false to collect several polls',
        { code: 'PULSEMQ_LATE_ACK' },
      );
    }
    const position = p.after(offset);
    this.host.uncommitted.add(p);
    acks.open ??= { owner: this, partition: p, position, tx };
    if (position.offset > acks.open.position.offset) acks.open.position = position;
    return acks.open;
  }

  /**
   * Makes the next poll rewind every partition that has unprocessed records. An aborted
   * transaction's function may have failed before it acknowledged them. A partition with an open
   * transaction is left to that transaction.
   */
  rewindUnprocessed(): void {
    for (const p of this.host.partitions.values()) {
      const done = this.host.autoCommit ? p.processed.offset : resumeOffset(p);
      // No record has failed, so any of them can be acknowledged.
      if (p.located && !p.acks.blocked && p.gapStart > done) this.needRewind(p, -1n);
    }
    if (this.host.rewinding.size) this.host.fetcher.inbox.arrived.notify();
  }

  private needRewind(p: Partition, offset: bigint): void {
    const failed = awaitedRetry(p);
    if (failed === undefined || offset < failed) p.acks.failed = offset;
    this.host.rewinding.add(p);
    this.host.uncommitted.add(p);
  }

  ended(staged: StagedOffset, error: PulseError | undefined): void {
    const { partition: p, position } = staged;
    const { offset } = position;
    this.host.transactionEnded();
    if (p.acks.open !== staged) return; // the application has called seek
    p.acks.open = undefined;
    if (error) {
      if (error.code === 'OUTCOME_UNKNOWN') p.acks.unknown = offset;
      this.needRewind(p, offset - 1n);
    } else {
      p.acks.floor = offset;
      if (offset > p.committed) p.committed = offset;
      if (offset > p.position.offset) {
        // A loop has exited at the record, which must not be delivered again.
        this.host.fetcher.stop(p);
        p.move(position);
        this.host.fetcher.start(p);
      } else if (offset > p.processed.offset) {
        p.processed = offset >= p.gapStart ? p.position : position;
      }
      this.host.startCommitting();
    }
    if (this.host.rewinding.size) this.host.fetcher.inbox.arrived.notify();
  }
}

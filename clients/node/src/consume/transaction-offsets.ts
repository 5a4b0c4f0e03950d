/** How transactions commit a member's offsets, and rewind its partitions when they abort. */

import { type Code, PulseError } from '../errors.js';
import type { ConsumerRecord } from '../records/record.js';
import { advice, unfinishedError } from '../unfinished.js';
import type { RecordOwner, StagedOffset } from './acks.js';
import type { Fetcher } from './fetcher.js';
import { at, type Partition } from './partition.js';
import { keyOf } from './reading.js';

/** The parts of a group consumer that its transactions use. */
interface Host {
  fetcher: Fetcher;
  partitions: ReadonlyMap<string, Partition>;
  uncommitted: Set<Partition>;
  rewinding: Set<Partition>;
  lose(p: Partition): void;
  startCommitting(): void;
  /** Notes that a transaction has finished records. */
  finished(): void;
  awaitEarlierCalls(p: Partition, offset: bigint, signal: AbortSignal): Promise<void>;
  /** Restarts the poll interval, and wakes a rebalance that is waiting. */
  transactionEnded(): void;
}

export class TransactionOffsets implements RecordOwner {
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
    if (p.hasReplaced(record))
      throw refusal('the log was truncated, and another record has replaced it');
    if (acks.open && acks.open.tx !== tx) {
      this.needRewind(p);
      throw refusal('another transaction is open on this partition; process its records in order');
    }
    if (acks.unknown !== undefined)
      throw refusal('the outcome of an earlier transaction is unknown; poll again');
    if (acks.open && acks.held.find(offset)) return acks.open;
    const range = p.open.find(offset);
    if (!range)
      throw refusal('an ack or its handler has finished it, so an abort could not redeliver it');
    if (acks.aborted && p.open.hasBelow(offset))
      throw refusal('the transaction for an earlier record was aborted; poll again');
    const position = at(range.next, range.epoch);
    p.open.remove(offset, range.next);
    acks.held.add(range);
    this.host.uncommitted.add(p);
    acks.open ??= { owner: this, partition: p, position, tx };
    if (position.offset > acks.open.position.offset) acks.open.position = position;
    return acks.open;
  }

  async seal(staged: StagedOffset, signal: AbortSignal): Promise<void> {
    const { partition: p, position } = staged;
    await this.host.awaitEarlierCalls(p, position.offset, signal);
    const isCurrent = p.acks.open === staged; // otherwise the application has called seek
    const next = isCurrent ? p.firstOpen : position;
    const skipped = staged.skipped ?? next.offset;
    if (skipped < position.offset) throw unfinishedError(p.place, skipped, advice.transaction);
    // This passes gaps and acked records.
    if (next.offset > position.offset && !p.collected.positionFrom(position.offset))
      staged.position = next;
  }

  /**
   * Makes the next poll rewind every partition that has open records. An aborted transaction's
   * function may have failed before it acknowledged them. A partition with an open transaction is
   * left to that transaction.
   */
  rewindOpen(): void {
    for (const p of this.host.partitions.values())
      if (p.awaitsAck && !p.acks.open) this.needRewind(p);
    this.host.transactionEnded();
    if (this.host.rewinding.size) this.host.fetcher.inbox.arrived.notify();
  }

  private needRewind(p: Partition): void {
    p.acks.aborted = true;
    this.host.rewinding.add(p);
    this.host.uncommitted.add(p);
  }

  ended(staged: StagedOffset, error: PulseError | undefined): void {
    const { partition: p, position } = staged;
    const { acks } = p;
    this.host.transactionEnded();
    if (acks.open !== staged) return; // the application has called seek
    acks.open = undefined;
    const held = acks.held.clear();
    if (error) {
      if (error.code === 'OUTCOME_UNKNOWN') acks.unknown = position.offset;
      for (const range of held) p.open.add(range);
      this.needRewind(p);
    } else {
      acks.floor = position.offset;
      this.host.finished();
      if (position.offset > p.committed) p.committed = position.offset;
      if (!p.open.first) acks.aborted = false; // a retry has finished the aborted records
      this.host.startCommitting();
    }
    if (this.host.rewinding.size) this.host.fetcher.inbox.arrived.notify();
  }
}

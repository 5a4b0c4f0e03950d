/** A group's offsets in transactions: "Offsets in a transaction" in docs/protocol/behaviour.md. */

import { PulseError } from '../errors.js';
import type { ConsumerRecord } from '../records/record.js';
import type { Partition, Position } from './partition.js';

/** The member of a group, as a transaction sees it. */
export interface RecordOwner {
  group: string;
  /** Makes a transaction commit the offset after a record, or throws. */
  claim(p: Partition, record: Position, tx: object): StagedOffset;
  /** Records the transaction's outcome. No error means that it committed. */
  ended(staged: StagedOffset, error: PulseError | undefined): void;
  /** Gives up a partition that the broker has reassigned. */
  lose(p: Partition): void;
}

/** An offset that an open transaction commits. */
export interface StagedOffset {
  owner: RecordOwner;
  partition: Partition;
  position: Position;
  tx: object;
}

/** The state of the transactions that acknowledge a partition's records. A seek replaces it. */
export class Acks {
  open: StagedOffset | undefined;
  /** The last record of a transaction that did not commit, until the partition is rewound. */
  failed: bigint | undefined;
  /** The offset that this transaction may have committed, until the broker has been asked. */
  unknown: bigint | undefined;

  /** The floor is the start position, or the offset that the last transaction committed. */
  constructor(public floor = -1n) {}

  /** Whether committing the processed offset could skip a transaction's record. */
  get blocked(): boolean {
    return this.open !== undefined || this.failed !== undefined;
  }
}

/** Returns the offset at which reading continues after an abort. */
export function resumeOffset({ acks, committed, processed }: Partition): bigint {
  const kept = committed < processed.offset ? committed : processed.offset;
  return kept > acks.floor ? kept : acks.floor;
}

/** Returns the offset of an aborted record that has not been acknowledged again, if any. */
export function awaitedRetry(p: Partition): bigint | undefined {
  const { failed } = p.acks;
  return failed !== undefined && failed >= resumeOffset(p) ? failed : undefined;
}

/** Makes a subclass add its private fields to an existing object. */
// eslint-disable-next-line @typescript-eslint/no-extraneous-class
class Existing {
  constructor(target: object) {
    return target;
  }
}

interface Source {
  owner: RecordOwner;
  partition: Partition;
  epoch: number;
}

/**
 * Links a record to the member that delivered it. Equality, logging and serialization don't see a
 * private field, and unlike a WeakMap entry it adds no work for the garbage collector.
 */
export class Origin extends Existing {
  readonly #source: Source;

  private constructor(record: ConsumerRecord, source: Source) {
    super(record);
    this.#source = source;
  }

  static mark(records: ConsumerRecord[], source: Source): void {
    for (const record of records) new Origin(record, source);
  }

  static claim(record: ConsumerRecord, tx: object): StagedOffset {
    const { offset } = record;
    if (!(#source in record))
      throw new PulseError(
        'INVALID_REQUEST',
        'ack takes a job, or a record that a group consumer returned; it cannot be a copy',
      );
    const { owner, partition, epoch } = record.#source;
    return owner.claim(partition, { offset, epoch }, tx);
  }
}

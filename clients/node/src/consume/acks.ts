/** A group's offsets in transactions: "Offsets in a transaction" in docs/protocol/behaviour.md. */

import type { PulseError } from '../errors.js';
import type { Partition, Position } from './partition.js';

/** The member of a group, as a transaction sees it. */
export interface RecordOwner {
  group: string;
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
  /**
   * The last record of a transaction that did not commit, or -1 if it had none here. It is cleared
   * when the partition is rewound.
   */
  failed: bigint | undefined;
  /** The offset that this transaction may have committed, until the broker has been asked. */
  unknown: bigint | undefined;

  /** The floor is the start position, or the offset that the last transaction committed. */
  constructor(public floor = -1n) {}

  /** Whether the next read moves the partition back. It doesn't while a retry is open. */
  get awaitsRewind(): boolean {
    return this.failed !== undefined && this.open === undefined;
  }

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

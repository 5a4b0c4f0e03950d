/** A group's offsets in transactions: "Offsets in a transaction" in docs/protocol/behaviour.md. */

import type { PulseError } from '../errors.js';
import { OpenSet } from './open-set.js';
import type { Partition, Position } from './partition.js';

/** The member of a group, as a transaction sees it. */
export interface RecordOwner {
  group: string;
  /** Fixes the offset just before the commit. It throws if that would skip an open record. */
  seal(staged: StagedOffset, signal: AbortSignal): Promise<void>;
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
  /** An earlier record that was still open when the partition moved to another offset. */
  skipped?: bigint;
}

/** The state of the transactions that acknowledge a partition's records. A seek replaces it. */
export class Acks {
  open: StagedOffset | undefined;
  /** The records that the open transaction has acked. */
  readonly held = new OpenSet();
  /**
   * Whether a transaction did not commit. Only another transaction can then finish the open
   * records, until the partition is rewound.
   */
  aborted = false;
  /** The offset that this transaction may have committed, until the broker has been asked. */
  unknown: bigint | undefined;

  /** The floor is the start position, or the offset that the last transaction committed. */
  constructor(public floor = -1n) {}

  /** Whether the next read moves the partition back. It doesn't while a retry is open. */
  get awaitsRewind(): boolean {
    return this.aborted && this.open === undefined;
  }

  /** Whether only a transaction may commit the partition's offset. */
  get blocked(): boolean {
    return this.open !== undefined || this.aborted;
  }
}

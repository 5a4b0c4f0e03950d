/** How far a partition is read. */

import type { PartitionError } from '../errors.js';
import { Fifo, type Link } from '../fifo.js';
import type { Place } from '../net/cluster.js';
import type { Recovery } from '../recovery.js';
import { Backoff, Condition } from '../waiting.js';
import { Acks, resumeOffset } from './acks.js';

/** The most partitions in one request, which keeps it well below the frame limit. */
export const itemsMax = 1024;

/** An offset with the leader epoch of the record before it; -1 is unknown. */
export interface Position {
  readonly offset: bigint;
  readonly epoch: number;
}

export const at = (offset: bigint, epoch = -1): Position => ({ offset, epoch });

export class Partition {
  next = at(-1n); // to be asked for
  position = this.next; // to be returned
  processed = this.next;
  gapStart = -1n; // there are no records from this offset to the position
  start = this.next; // where a group without a committed offset began
  committed = -1n;
  acks = new Acks();
  located = false; // its start is known, and in a group it is taken over
  fromEarliest = false; // it wants the earliest record, and has read none yet
  paused = false;
  busy = false; // a handler has its records, so it gets no turn
  held = false; // by the group, which is about to read it or to give it up
  refetches = 0;
  awaitsSeek = false;
  readonly chunks = new Fifo<Chunk>();
  bufferedBytes = 0; // of the unread batches
  turn: Link<Partition> | undefined; // its place among the partitions that have chunks
  turnBytes = 0; // returned in its current turn
  readonly drained = new Condition(); // notified when it may be able to fetch again
  readonly backoff = new Backoff();
  recovery: Recovery | undefined;
  reading: AbortController | undefined;
  unsubscribe: (() => void) | undefined;

  /** The owner epoch is the right of a group's member to commit. */
  constructor(
    readonly place: Place,
    readonly ownerEpoch = -1n,
  ) {}

  /** Whether a record was returned that no successful commit covers. */
  get hasUncommitted(): boolean {
    return (
      this.acks.floor >= 0 && this.gapStart > this.acks.floor && this.gapStart > this.committed
    );
  }

  /** Notes a successful read. */
  worked(): void {
    this.backoff.reset();
    this.recovery?.worked();
  }

  move(to: Position, fromEarliest = false): void {
    this.next = this.position = this.processed = to;
    this.fromEarliest = fromEarliest;
    this.gapStart = to.offset;
  }

  /** Moves past offsets without records. They count as processed once the earlier records do. */
  skipTo(to: Position): void {
    if (this.processed === this.position) this.processed = to;
    this.position = to;
  }

  /** Returns the position after a returned record. For the last one, that includes its gap. */
  after(offset: bigint): Position {
    return offset + 1n >= this.gapStart ? this.position : at(offset + 1n);
  }

  /** Returns to the committed offset after a transaction that did not commit. */
  rewind(): void {
    this.move(at(resumeOffset(this)));
    this.acks.failed = this.acks.unknown = undefined;
  }
}

/** Verified batches, or an error to report after the earlier chunks. */
export interface Chunk {
  data: Buffer; // the batches from start to end are unread, and the space after them is free
  start: number;
  end: number;
  returnCredit?: ((bytes: number) => void) | undefined; // in push mode
  error?: PartitionError;
}

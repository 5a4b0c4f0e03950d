/** How far a partition is read. */

import type { PartitionError } from '../errors.js';
import type { Link } from '../fifo.js';
import type { Place } from '../net/cluster.js';
import type { Batch } from '../records/batch.js';
import type { ConsumerRecord } from '../records/record.js';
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
  committed = -1n;
  acks = new Acks();
  located = false; // its start is known, and in a group it is taken over
  fromEarliest = false; // it wants the earliest record, and has read none yet
  paused = false;
  held = false; // by the group, which is about to read it or to give it up
  refetches = 0;
  readonly chunks = new Map<Chunk, Link<Chunk>>(); // its part of the fetcher's queue
  bufferedBytes = 0;
  readonly drained = new Condition(); // notified when a chunk is finished
  readonly backoff = new Backoff();
  reading: AbortController | undefined;
  unsubscribe: (() => void) | undefined;

  /** The owner epoch is the right of a group's member to commit. */
  constructor(
    readonly place: Place,
    readonly ownerEpoch = -1n,
  ) {}

  move(to: Position, fromEarliest = false): void {
    this.next = this.position = this.processed = to;
    this.fromEarliest = fromEarliest;
  }

  /** Returns to the committed offset after a transaction that did not commit. */
  rewind(): void {
    this.move(at(resumeOffset(this)));
    this.acks.failed = this.acks.unknown = undefined;
  }
}

/** Batches on their way to the application, or something to be told. */
export interface Chunk {
  partition: Partition;
  batches: Batch[];
  records: ConsumerRecord[]; // of the open batch, the next one last
  epoch: number; // of the open batch
  bytes: number;
  release?: () => void; // returns its credit in push mode
  error?: PartitionError;
}

/** How far a partition is read. */

import type { PartitionError } from '../errors.js';
import { Fifo, type Link } from '../fifo.js';
import type { Place } from '../net/cluster.js';
import type { ConsumerRecord } from '../records/record.js';
import type { Recovery } from '../recovery.js';
import { Backoff, Condition } from '../waiting.js';
import { Acks } from './acks.js';
import { type OpenRange, OpenSet } from './open-set.js';

/** The most partitions in one request, which keeps it well below the frame limit. */
export const itemsMax = 1024;

/**
 * Bounds the memory of a handler that never commits. Beyond it, a range also covers the gaps between
 * records, so acks no longer release it, and the application has to commit.
 */
const collectedRangesMax = 1 << 14;

/** An offset with the leader epoch of the record before it; -1 is unknown. */
export interface Position {
  readonly offset: bigint;
  readonly epoch: number;
}

export const at = (offset: bigint, epoch = -1): Position => ({ offset, epoch });

/** A handler call that has returned. It keeps the records [base, next) open. */
export interface ReturnedCall {
  readonly base: bigint;
  readonly end: bigint; // the offset after its last record
  next: bigint; // it shrinks if the partition moves back, because those records are read again
  /** Its open records at the first seek. A later seek that skips them opens them again. */
  records: OpenRange[] | undefined;
}

export class Partition {
  next = at(-1n); // to be asked for
  position = this.next; // to be returned
  readonly open = new OpenSet(); // stays empty without a group
  moves = 0; // counts the moves that have discarded all open records
  /** The handler calls that have returned and wait for their sends. */
  readonly sending = new Fifo<ReturnedCall>();
  /** The calls whose sends have failed, until their handler loop ends. */
  readonly failedCalls: ReturnedCall[] = [];
  gapStart = -1n; // there are no records from this offset to the position
  start = this.next; // where a group without a committed offset began
  committed = -1n;
  /**
   * The records whose handler has returned in manual mode without an ack. It may be collecting them
   * for a later write, so only an ack or the application's own commit moves the offset past them.
   */
  readonly collected = new OpenSet();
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

  /** The position of the first open record, or the read position if there is none. */
  get firstOpen(): Position {
    const { first } = this.open;
    return first ? at(first.base, first.before) : this.position;
  }

  /** Whether the application is expected to ack some of its records. */
  get awaitsAck(): boolean {
    return this.open.first !== undefined && !this.acks.aborted;
  }

  /** Returns the position that the group may commit without a call by the application. */
  firstUnacked(): Position {
    const { firstOpen, collected } = this;
    collected.remove(0n, this.committed);
    const { first } = collected;
    return first && first.base < firstOpen.offset ? at(first.base, first.before) : firstOpen;
  }

  /** Moves the open records in [base, next) to the collected ones. */
  collect(base: bigint, next: bigint): void {
    for (const range of this.open.within(base, next))
      this.collected.addBounded(range, collectedRangesMax);
    this.open.remove(base, next);
  }

  /** Returns whether a record was truncated, and its offset now belongs to another unacked one. */
  hasReplaced({ offset, leaderEpoch }: ConsumerRecord): boolean {
    const current = this.open.find(offset) ?? this.collected.find(offset);
    return !!current && current.epoch !== (leaderEpoch ?? current.epoch);
  }

  /** Returns whether a commit of a position would cover a record that no commit covers yet. */
  awaitsCommitOf({ offset }: Position): boolean {
    return this.hasUncommitted && offset > this.committed && offset > this.acks.floor;
  }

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

  /** Returns the calls whose sends have failed or are pending. */
  private unconfirmed(): ReturnedCall[] {
    return [...this.failedCalls, ...this.sending.links().map(({ item }) => item)];
  }

  /** Detaches the unconfirmed calls from their records, so they neither reopen nor finish them. */
  releaseCalls(): void {
    this.failedCalls.length = 0;
    for (const call of this.unconfirmed()) {
      call.next = call.base;
      call.records = undefined;
    }
  }

  /** Continues at another position, and closes the open records without finishing them. */
  move(to: Position, fromEarliest = false): void {
    this.releaseCalls();
    this.seek(to);
    this.fromEarliest = fromEarliest;
  }

  /** Like `move`, but the records of unconfirmed calls are open if they are before the position. */
  seek(to: Position): void {
    const calls = this.unconfirmed();
    for (const call of calls) call.records ??= this.open.within(call.base, call.next);
    this.noteSkipped();
    this.open.clear();
    for (const call of calls) {
      for (const range of call.records ?? []) {
        this.open.remove(range.base, range.next); // after a seek backward, calls can share records
        this.open.add({ ...range });
        call.next = range.next;
      }
    }
    this.moveBack(to);
    this.moves++;
    this.fromEarliest = false;
  }

  /** Returns to a record. The open records before it stay open. */
  moveBack(to: Position): void {
    const staged = this.acks.open;
    if (staged && to.offset < staged.position.offset) this.noteSkipped();
    this.continueAt(to);
    this.next = to;
  }

  /** Keeps the open transaction from committing past a record that is about to be discarded. */
  private noteSkipped(): void {
    const staged = this.acks.open;
    if (staged && this.open.hasBelow(staged.position.offset))
      staged.skipped ??= this.firstOpen.offset;
  }

  /** Sets the read position. The records from there on are no longer open. */
  continueAt(to: Position): void {
    this.open.removeFrom(to.offset);
    this.collected.removeFrom(to.offset);
    this.acks.held.removeFrom(to.offset);
    for (const call of this.unconfirmed())
      if (call.next > to.offset) call.next = to.offset > call.base ? to.offset : call.base;
    this.position = to;
    this.gapStart = to.offset;
  }

  /** Returns to the first open record after a transaction that did not commit. */
  rewind(): void {
    const { acks, firstOpen } = this;
    this.move(firstOpen.offset < acks.floor ? at(acks.floor) : firstOpen);
    acks.aborted = false;
    acks.unknown = undefined;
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

/** A group's open messages: "When a record is finished" in docs/protocol/behaviour.md. */

import type { PulseError } from '../errors.js';
import type { ConsumerRecord, TopicPartition } from '../records/record.js';
import { advice, unfinishedError } from '../unfinished.js';
import { Committing } from './committing.js';
import type { HandlerLoop } from './handler-loop.js';
import type { Partition } from './partition.js';
import { keyOf } from './reading.js';

/**
 * The number of distinct delivery times in a poll interval. Messages that share a time share a
 * range, which bounds the memory of a manual loop that doesn't ack.
 */
const deliveryTimesMax = 1000;

type Records = ConsumerRecord | readonly ConsumerRecord[];

/** The messages of the last poll or loop iteration. */
interface LastRead {
  readonly p: Partition;
  readonly base: bigint;
  readonly next: bigint;
  readonly records: Records;
  readonly moves: number; // the partition's at that time
  /** 'left' means that the loop has exited. The message can still be acked until the next read. */
  by: 'poll' | 'loop' | 'left';
}

const isIn = ({ place }: Partition, record: TopicPartition): boolean =>
  place.partition === record.partition && place.topic === record.topic;

const haveSameLeader = (a: ConsumerRecord, b: ConsumerRecord): boolean =>
  a.partition === b.partition && a.topic === b.topic && a.leaderEpoch === b.leaderEpoch;

/** Compares identities, which is much cheaper than arithmetic on each bigint offset. */
function areSame(a: Records, b: Records): boolean {
  if (a === b) return true;
  if ('offset' in a || 'offset' in b) return false;
  return a.length === b.length && a.every((record, i) => record === b[i]);
}

const openSince = (p: Partition): number => p.open.first?.since ?? Infinity;

/** Tracks the messages that the application has received and not finished. */
export abstract class Acking extends Committing {
  protected handlerLoop: HandlerLoop | undefined; // the running one
  /** The partitions that a close has given up, by keyOf. They can still be committed. */
  protected readonly released = new Map<string, Partition>();
  private last: LastRead | undefined;
  private overdueTimer: NodeJS.Timeout | undefined;
  private mayBeOverdue = false;

  /**
   * Finishes messages from a loop or poll. The group commits each partition up to its first message
   * that is not acked, so acks may come in any order. An ack sends no request, and does nothing if
   * the message was already acked. After a revocation or rewind, it does nothing until that message
   * is delivered again. It doesn't wait for your sends, so await them first.
   */
  ack(records: ConsumerRecord | readonly ConsumerRecord[]): void {
    const { last } = this;
    if (last && !last.p.held && areSame(records, last.records))
      this.finish(last.p, last.base, last.next);
    else if ('offset' in records) this.ackRange(records, records.offset + 1n);
    else this.ackList(records);
  }

  private ackList(records: readonly ConsumerRecord[]): void {
    let first: ConsumerRecord | undefined;
    let next = 0n;
    for (const record of records) {
      if (!first || record.offset !== next || !haveSameLeader(first, record)) {
        if (first) this.ackRange(first, next);
        first = record;
      }
      next = record.offset + 1n;
    }
    if (first) this.ackRange(first, next);
  }

  /** Finishes the messages from one up to an offset, unless a truncation has replaced them. */
  private ackRange(first: ConsumerRecord, next: bigint): void {
    const p = this.partitionOf(first);
    if (!p || p.acks.aborted) return;
    const wasOpen = p.open.removeOfEpoch(first.offset, next, first.leaderEpoch);
    const wasCollected = p.collected.removeOfEpoch(first.offset, next, first.leaderEpoch);
    if (wasOpen || wasCollected) this.noteFinished();
  }

  protected partitionOf(record: TopicPartition): Partition | undefined {
    const p = this.last?.p;
    if (p && !p.held && isIn(p, record)) return p;
    return this.partitions.get(keyOf(record)) ?? this.released.get(keyOf(record));
  }

  /** Closes the open messages in [base, next), unless an aborted transaction has given them back. */
  protected finish(p: Partition, base: bigint, next: bigint): void {
    if (!p.acks.aborted && p.open.remove(base, next)) this.noteFinished();
  }

  private noteFinished(): void {
    this.committing = true;
    this.streak.reset();
    this.asked.notify();
  }

  /** Finishes the messages of a handler call. In manual mode, that causes no commit. */
  protected finishCall(p: Partition, base: bigint, next: bigint): void {
    if (this.options.commitInterval) this.finish(p, base, next);
    else if (!p.acks.aborted) p.collect(base, next);
  }

  /** The last read, unless its partition has moved to another offset since. */
  protected get lastRead(): LastRead | undefined {
    return this.last?.moves === this.last?.p.moves ? this.last : undefined;
  }

  protected override opened(p: Partition, base: bigint, next: bigint, epoch: number): void {
    const before = p.position.offset === base ? p.position.epoch : -1;
    const since = this.options.commitInterval || this.handlerLoop ? 0 : this.deliveryTime();
    p.open.add({ base, next, before, epoch, since });
    this.uncommitted.add(p);
  }

  private deliveryTime(): number {
    const grain = this.options.pollInterval / deliveryTimesMax;
    const since = Math.ceil(performance.now() / grain) * grain;
    if (!this.overdueTimer) this.wakeWhenOverdue(since);
    return since;
  }

  private wakeWhenOverdue(since: number): void {
    const ms = since + this.options.pollInterval - performance.now();
    const wake = (): void => {
      this.mayBeOverdue = true;
      this.inbox.arrived.notify();
    };
    this.overdueTimer = setTimeout(wake, Math.min(Math.ceil(ms), 2 ** 31 - 1)).unref();
  }

  protected override checkOverdue(): void {
    if (!this.mayBeOverdue || this.handlerLoop) return;
    this.mayBeOverdue = false;
    this.overdueTimer = undefined;
    const [p] = this.withOpen().sort((a, b) => openSince(a) - openSince(b));
    if (!p) return;
    if (performance.now() - openSince(p) >= this.options.pollInterval)
      throw this.failUnacked(p, advice.overdue);
    this.wakeWhenOverdue(openSince(p));
  }

  protected override handedOut(p: Partition, record: ConsumerRecord): void {
    const { gapStart: next, moves } = p;
    this.last = { p, base: record.offset, next, records: record, moves, by: 'loop' };
  }

  protected override polled(p: Partition, records: ConsumerRecord[]): void {
    const [first] = records;
    const { gapStart: next, moves } = p;
    // The application may change its array.
    if (first)
      this.last = { p, base: first.offset, next, records: records.slice(), moves, by: 'poll' };
  }

  protected override beginRead(): void {
    this.giveBackLeft();
    const p = this.last?.p;
    this.last = undefined;
    this.asked.notify();
    if (this.options.commitInterval && p?.awaitsAck && this.owns(p))
      throw this.failUnacked(p, advice.read);
    this.checkOverdue();
  }

  protected override loopEnded(record: ConsumerRecord | undefined, early: boolean): void {
    const { last } = this;
    if (record && last?.records === record)
      last.by = early || this.options.commitInterval ? 'left' : 'poll';
    this.asked.notify();
  }

  /** Makes the message at which a loop has exited arrive again, and returns that read, unless it was acked. */
  protected giveBackLeft(): LastRead | undefined {
    if (this.last?.by !== 'left') return undefined;
    const left = this.lastRead;
    this.last = undefined;
    if (!left) return undefined;
    const unacked = left.p.awaitsAck && left.p.open.find(left.base);
    this.rereadFrom(left.p, left.base);
    return unacked ? left : undefined;
  }

  /** Moves a partition back to its first open message at or after an offset, if there is one. */
  protected rereadFrom(p: Partition, offset: bigint): void {
    const position = p.open.positionFrom(offset);
    if (!position) return;
    this.fetcher.stop(p);
    p.moveBack(position);
    this.fetcher.start(p);
  }

  /** Returns the partitions that have messages for the application to ack. */
  protected withOpen(): Partition[] {
    return [...this.toCommit(), ...this.released.values()].filter((p) => p.awaitsAck);
  }

  /** Moves partitions back to their first open messages. */
  protected giveBack(partitions: Partition[]): void {
    for (const p of partitions) {
      this.fetcher.stop(p);
      p.move(p.firstOpen);
      this.fetcher.start(p);
    }
    this.asked.notify();
  }

  /** Gives the open messages back, and returns the error for the first one of a partition. */
  protected failUnacked(p: Partition, why: readonly [string, string]): PulseError {
    const error = unfinishedError(p.place, p.firstOpen.offset, why);
    this.streak.add();
    // The other partitions' open messages belong to running calls.
    this.giveBack(this.handlerLoop ? [p] : this.withOpen());
    return error;
  }

  /** Waits for the handler calls before an offset that have returned and wait for their sends. */
  protected awaitEarlierCalls(p: Partition, offset: bigint, signal?: AbortSignal): Promise<void> {
    const ended = (): boolean => !p.sending.first || p.sending.first.end > offset;
    return this.asked.until(ended, signal);
  }

  /** Waits for the sends of the calls that have returned so far. */
  protected async awaitReturnedCalls(): Promise<void> {
    // Offsets can't identify the calls, because a seek backward repeats them.
    const waits = this.toCommit().map(({ sending }) => ({ sending, calls: sending.links() }));
    for (const { sending, calls } of waits)
      for (const call of calls)
        if (sending.has(call)) await this.asked.until(() => !sending.has(call));
  }

  protected override stopReading(): void {
    clearTimeout(this.overdueTimer);
    super.stopReading();
  }
}

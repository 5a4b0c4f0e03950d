/** The reading API that Consumer and GroupConsumer share. */

import { setImmediate } from 'node:timers/promises';

import { toOffset, withDefaults } from '../defaults.js';
import type { PartitionError, PulseError } from '../errors.js';
import { checkOptions } from '../known-options.js';
import type { Cluster } from '../net/cluster.js';
import type { Abortable, ConsumerOptions } from '../options.js';
import { iterateUntil, Pipeable, pipeableLoop } from '../pipeable.js';
import type { ConsumerRecord, TopicPartition } from '../records/record.js';
import { UnfinishedStreak } from '../unfinished.js';
import { Condition, ignore, turnMax } from '../waiting.js';
import { Acks } from './acks.js';
import { Fetcher } from './fetcher.js';
import type { Inbox } from './inbox.js';
import { at, type Partition } from './partition.js';
import type { PollLimit } from './poll-limit.js';

/** The most records that a poll returns by default. */
export const pollRecordsMax = 8192;

export const keyOf = (p: TopicPartition): string => `${p.topic} ${p.partition}`;

/** Reads the partitions that a subclass assigns. */
export abstract class Reading extends Pipeable<ConsumerRecord> {
  protected readonly fetcher: Fetcher;
  protected readonly inbox: Inbox;
  protected readonly partitions = new Map<string, Partition>();
  protected readonly errors: unknown[] = []; // to be thrown once each
  protected failure: PulseError | undefined; // to be thrown from now on
  protected loops = 0;
  protected waiting = 0; // calls that are waiting for records
  protected sessionEnds = Infinity; // after this time, other members may own the partitions
  protected readonly asked = new Condition();
  protected turnEnds = performance.now();
  protected pollLimit: PollLimit | undefined; // only a group has a poll interval
  protected closed = false;
  protected readonly streak = new UnfinishedStreak();
  protected readonly rewinding = new Set<Partition>(); // their transactions did not commit

  /** The partitions that may have open records, an offset to commit or a transaction. */
  protected readonly uncommitted = new Set<Partition>();

  protected constructor(
    protected readonly cluster: Cluster,
    private readonly group: string | undefined,
    options: ConsumerOptions,
  ) {
    super();
    this.fetcher = new Fetcher(cluster, options, {
      locate: (p, signal) => this.locate(p, signal),
      onGap: (p) => this.uncommitted.add(p),
      onTake: this.opened?.bind(this),
      endMember: this.endMember?.bind(this),
      fail: (error) => {
        this.failure ??= error;
        this.inbox.arrived.notify();
      },
    });
    this.inbox = this.fetcher.inbox;
  }

  /** Ends a group's member after a permanent error. */
  protected endMember?(error: PartitionError): void;

  /** Throws if the application may not read now. */
  protected checkRead?(): void;

  /** Starts a read. It throws if an earlier one has records that should have been acked. */
  protected beginRead?(): void;

  /** Throws if a record has been open for too long. */
  protected checkOverdue?(): void;

  /** Opens consecutive records, before the position moves past them. */
  protected opened?(p: Partition, base: bigint, next: bigint, epoch: number): void;

  /** Notes that a loop returns the record before a partition's position. */
  protected handedOut?(p: Partition, record: ConsumerRecord): void;

  /** Notes that a poll returns the records before a partition's position. */
  protected polled?(p: Partition, records: ConsumerRecord[]): void;

  /** Receives a loop's current record. `early` means that the application has exited the loop. */
  protected loopEnded?(record: ConsumerRecord | undefined, early: boolean): void;

  protected async locate(p: Partition, signal?: AbortSignal): Promise<void> {
    const { start } = this.fetcher.options;
    if (p.position.offset < 0) {
      const offset = await this.cluster.offset(p.place, start);
      signal?.throwIfAborted();
      p.move(at(offset), start === 'earliest');
    }
    p.located = true;
  }

  [Symbol.asyncIterator](): AsyncGenerator<ConsumerRecord, void> {
    return this.records();
  }

  /**
   * Iterates over messages until the consumer is closed or the signal aborts. A problem with one
   * partition throws a PartitionError, after which you can start a new loop.
   */
  records(options: Abortable = {}): AsyncGenerator<ConsumerRecord, void> {
    checkOptions.records(options);
    return pipeableLoop((signal) => this.loop(signal), options.signal);
  }

  /** @internal */
  [iterateUntil](signal: AbortSignal | undefined): AsyncIterable<ConsumerRecord> {
    return this.records({ signal });
  }

  private async *loop(signal: AbortSignal | undefined): AsyncGenerator<ConsumerRecord, void> {
    this.checkRead?.();
    this.loops++;
    let record: ConsumerRecord | undefined;
    let early = true;
    try {
      while (!signal?.aborted && !this.closed) {
        record = undefined;
        this.beginRead?.();
        if (this.rewinding.size) this.rewind();
        record = this.take();
        if (record) yield record;
        else if (!(await this.wait(signal))) return;
      }
      early = false;
    } finally {
      this.loops--;
      this.loopEnded?.(record, early);
    }
  }

  /**
   * Waits for a message, and returns the buffered messages of one partition: at most `most`
   * (default: 8192), and about `fetchBytes`. It returns none if the consumer is closed or the signal
   * aborts. A group returns fewer messages if more could outlast its `pollInterval`. Without
   * `most`, its polls start with 100 messages, and grow to at most 10 seconds of work.
   */
  async poll(options: Abortable & { most?: number } = {}): Promise<ConsumerRecord[]> {
    checkOptions.poll(options);
    const { signal } = options;
    const { most } = withDefaults(options, { most: pollRecordsMax });
    this.checkRead?.();
    if (this.closed || signal?.aborted) return [];
    this.pollLimit?.next();
    const count = Math.min(most, this.pollLimit?.most(options.most !== undefined) ?? most);
    this.beginRead?.();
    while (await this.wait(signal)) {
      this.beginRead?.(); // a concurrent read may have returned records meanwhile
      const p = this.inbox.current;
      if (!p) continue; // it was sought, paused or given up since
      const records = this.combine(p, count, count);
      this.polled?.(p, records);
      this.pollLimit?.returned(records.length);
      for (const record of records) this.cluster.received(record, this.group);
      return records;
    }
    return [];
  }

  /** Takes up to `most` records of the open partition. It adds no batch once it has `enough`. */
  protected combine(p: Partition, most: number, enough: number): ConsumerRecord[] {
    const { turn } = p;
    const records = this.inbox.take(most);
    while (records.length < Math.min(most, enough) && p.turn === turn && this.fetcher.open(p))
      for (const record of this.inbox.take(most - records.length)) records.push(record);
    return records;
  }

  /** Moves partitions back after their transactions. One that is being retried has to wait. */
  private rewind(): void {
    for (const p of this.rewinding) {
      if (p.acks.open || p.busy) continue;
      this.rewinding.delete(p);
      if (!p.acks.aborted) continue; // the application has called seek
      this.fetcher.stop(p);
      if (p.acks.unknown === undefined) p.rewind();
      else p.located = false; // locate asks the broker for the outcome
      this.fetcher.start(p);
    }
  }

  private take(): ConsumerRecord | undefined {
    const p = this.inbox.current;
    if (!p || performance.now() >= Math.min(this.turnEnds, this.sessionEnds)) return undefined;
    const record = this.streak.delaysRead ? undefined : this.inbox.pop();
    if (!record) return undefined;
    this.handedOut?.(p, record);
    this.cluster.received(record, this.group);
    return record;
  }

  /**
   * Waits until a batch is open. It returns false if no more records are wanted. A caller that
   * yields to the event loop by itself sets `yields` to false.
   */
  protected async wait(signal: AbortSignal | undefined, { yields = true } = {}): Promise<boolean> {
    let yielded = yields && performance.now() >= this.turnEnds;
    if (yielded) await setImmediate(); // for heartbeats
    this.waiting++;
    try {
      while (!this.closed && !signal?.aborted) {
        if (this.streak.delaysRead) {
          await this.streak.wait(signal);
          yielded = true;
          continue;
        }
        if (this.errors.length) throw this.errors.shift();
        if (this.failure) throw this.failure;
        this.checkOverdue?.();
        if (this.rewinding.size) this.rewind();
        const p = performance.now() < this.sessionEnds ? this.inbox.next() : undefined;
        const error = p?.chunks.first?.error;
        yielded ||= !p;
        if (!p) await this.waitForChunk(signal);
        else if (error) await this.throwError(p, error);
        else if (this.fetcher.open(p)) return true;
      }
      return false;
    } finally {
      this.waiting--;
      if (yielded) this.turnEnds = performance.now() + turnMax;
    }
  }

  private waitForChunk(signal: AbortSignal | undefined): Promise<void> {
    if (this.inbox.parked.size && this.hasUnpaused()) this.fetcher.makeRoom();
    return this.inbox.arrived.wait(signal).catch(ignore);
  }

  private hasUnpaused(): boolean {
    for (const p of this.partitions.values()) if (!p.paused && !p.busy) return true;
    return false;
  }

  private async throwError(p: Partition, error: PartitionError): Promise<never> {
    this.inbox.finishChunk(p);
    if (!error.stopped) await this.continueAt(p, error.offset);
    throw error;
  }

  /** Moves a partition's position after records were skipped or truncated. */
  protected continueAt(p: Partition, offset: bigint): Promise<void> {
    p.continueAt(at(offset));
    if (p.committed > offset) p.committed = offset;
    if (p.acks.floor > offset) p.acks.floor = offset;
    this.uncommitted.add(p);
    return Promise.resolve();
  }

  private find(topic: string, partition: number): Partition {
    const found = this.partitions.get(keyOf({ topic, partition }));
    if (found) return found;
    throw new RangeError(
      `topic "${topic}" partition ${partition} is not assigned to this consumer`,
    );
  }

  /**
   * Moves to another offset and discards messages that were prefetched from the old one. It also
   * restarts a stopped partition. It never rewinds a group's committed offset.
   */
  seek(topic: string, partition: number, offset: bigint | number): void {
    const p = this.find(topic, partition);
    p.seek(at(toOffset(offset)));
    p.acks = new Acks(p.firstOpen.offset);
    if (p.position.offset < p.start.offset) p.start = p.position;
    this.uncommitted.add(p);
    this.fetcher.stop(p);
    // It may have stopped at a namesake.
    if (!this.group) p.place.topicId = this.cluster.topics.get(topic)?.topicId ?? p.place.topicId;
    this.fetcher.start(p);
  }

  /**
   * Stops returning a partition's messages until `resume`. Its prefetched messages are kept, unless
   * other partitions need the space.
   */
  pause(topic: string, partition: number): void {
    const p = this.find(topic, partition);
    p.paused = true;
    if (p.awaitsSeek) this.fetcher.stop(p); // resume tries it again
  }

  resume(topic: string, partition: number): void {
    const p = this.find(topic, partition);
    p.paused = false;
    p.drained.notify();
    this.inbox.schedule(p);
    this.fetcher.start(p);
  }

  /** Returns the offset of the next message in each partition. */
  positions(): (TopicPartition & { offset: bigint })[] {
    return [...this.partitions.values()].map(({ place: { topic, partition }, position }) => ({
      topic,
      partition,
      offset: position.offset,
    }));
  }

  protected hold(partitions: Iterable<Partition>): void {
    for (const p of partitions) {
      p.held = true;
      this.fetcher.stop(p);
    }
  }

  protected stopReading(): void {
    this.closed = true;
    this.streak.close();
    this.hold(this.partitions.values());
    this.fetcher.close();
    this.inbox.arrived.notify();
  }

  abstract close(): Promise<void>;

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

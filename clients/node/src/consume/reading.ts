/** The reading API that Consumer and GroupConsumer share. */

import { setImmediate } from 'node:timers/promises';

import { toOffset, withDefaults } from '../defaults.js';
import { PartitionError, PulseError } from '../errors.js';
import type { Cluster } from '../net/cluster.js';
import type { Abortable, ConsumerOptions } from '../options.js';
import type { ConsumerRecord, TopicPartition } from '../records/record.js';
import { Condition, ignore, turnMax } from '../waiting.js';
import { Acks } from './acks.js';
import { Fetcher } from './fetcher.js';
import { at, type Chunk, type Partition } from './partition.js';
import { PollLimit } from './poll-limit.js';

export const keyOf = (p: TopicPartition): string => `${p.topic} ${p.partition}`;

/** Reads the partitions that a subclass assigns. */
export abstract class Reading {
  protected readonly fetcher: Fetcher;
  protected readonly partitions = new Map<string, Partition>();
  protected readonly errors: unknown[] = []; // to be thrown once each
  protected failure: PulseError | undefined; // to be thrown from now on
  protected atHand: Partition | undefined; // of what was returned last, until more is asked for
  protected loops = 0;
  protected readonly asked = new Condition();
  protected turnEnds = performance.now();
  protected pollLimit = new PollLimit(Infinity); // only a group has a poll interval
  protected closed = false;
  protected readonly rewinding = new Set<Partition>(); // their transactions did not commit

  /** The partitions that may have an offset to commit or a transaction that blocks it. */
  protected readonly uncommitted = new Set<Partition>();

  protected constructor(
    protected readonly cluster: Cluster,
    private readonly group: string | undefined,
    options: ConsumerOptions,
  ) {
    this.fetcher = new Fetcher(cluster, options, (p, signal) => this.locate(p, signal));
  }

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
  async *records({ signal }: Abortable = {}): AsyncGenerator<ConsumerRecord, void> {
    this.loops++;
    try {
      for (;;) {
        this.finishAtHand();
        if (signal?.aborted) return;
        if (this.rewinding.size) this.rewind();
        const record = this.take();
        if (record) yield record;
        else if (!(await this.wait(signal))) return;
      }
    } finally {
      this.loops--;
      this.loopLeft();
    }
  }

  /**
   * Returns messages from one batch, or none if the consumer is closed or the signal aborts. After
   * a batch has outlasted a group's `pollInterval`, polls return fewer messages.
   */
  async poll(options: Abortable & { most?: number } = {}): Promise<ConsumerRecord[]> {
    const { most, signal } = withDefaults(options, { most: 8192 });
    const count = Math.min(most, this.pollLimit.next());
    this.finishAtHand();
    while (await this.wait(signal)) {
      const chunk = this.fetcher.ready.first;
      const records = chunk?.records.splice(-count).reverse() ?? [];
      const last = records.at(-1);
      if (!chunk || !last) continue; // it was sought or given up since
      this.handOut(chunk, last);
      this.pollLimit.returned(records.length);
      for (const record of records) this.cluster.received(record, this.group);
      return records;
    }
    return [];
  }

  /** Moves partitions back after their transactions. One that is being retried has to wait. */
  private rewind(): void {
    for (const p of this.rewinding) {
      if (p.acks.open) continue;
      this.rewinding.delete(p);
      if (p.acks.failed === undefined) continue; // the application has called seek
      this.fetcher.stop(p);
      if (p.acks.unknown === undefined) p.rewind();
      else p.located = false; // locate asks the broker for the outcome
      this.fetcher.start(p);
    }
  }

  protected loopLeft(): void {
    this.finishAtHand();
  }

  protected finishAtHand(): void {
    if (this.atHand) this.atHand.processed = this.atHand.position;
    this.atHand = undefined;
    this.asked.notify();
  }

  private take(): ConsumerRecord | undefined {
    const chunk = this.fetcher.ready.first;
    const record = performance.now() < this.turnEnds ? chunk?.records.pop() : undefined;
    if (chunk && record) {
      this.handOut(chunk, record);
      this.cluster.received(record, this.group);
    }
    return record;
  }

  private handOut(chunk: Chunk, last: ConsumerRecord): void {
    this.atHand = chunk.partition;
    this.uncommitted.add(chunk.partition);
    chunk.partition.position = at(last.offset + 1n, chunk.epoch);
  }

  /** Waits until the first chunk has records; false when no more are wanted. */
  private async wait(signal: AbortSignal | undefined): Promise<boolean> {
    let yielded = performance.now() >= this.turnEnds;
    if (yielded) await setImmediate(); // for heartbeats
    try {
      while (!this.closed && !signal?.aborted) {
        if (this.errors.length) throw this.errors.shift();
        if (this.failure) throw this.failure;
        if (this.rewinding.size) this.rewind();
        const chunk = this.fetcher.ready.first;
        yielded ||= !chunk;
        if (!chunk) await this.fetcher.arrived.wait(signal).catch(ignore);
        else if (chunk.error) await this.throwError(chunk, chunk.error);
        else if (this.unpack(chunk)) return true;
      }
      return false;
    } finally {
      if (yielded) this.turnEnds = performance.now() + turnMax;
    }
  }

  /** Opens batches until the chunk has records; one that has none left is finished. */
  private unpack(chunk: Chunk): boolean {
    const p = chunk.partition;
    for (let batch; !chunk.records.length && (batch = chunk.batches.shift());) {
      try {
        chunk.records = batch.records(p.place, p.position.offset).reverse();
        chunk.epoch = batch.epoch;
      } catch (e) {
        this.fetcher.stop(p);
        throw new PartitionError(
          p.place,
          p.position.offset,
          true,
          PulseError.from(e, 'UNREADABLE'),
        );
      }
    }
    if (chunk.records.length) return true;
    this.fetcher.finish(chunk);
    return false;
  }

  private async throwError(chunk: Chunk, error: PartitionError): Promise<never> {
    this.fetcher.finish(chunk);
    if (!error.stopped) await this.continueAt(chunk.partition, error.offset);
    throw error;
  }

  /** Moves a partition's position after records were skipped or truncated. */
  protected continueAt(p: Partition, offset: bigint): Promise<void> {
    p.position = p.processed = at(offset);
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
    p.move(at(toOffset(offset)));
    p.acks = new Acks(p.position.offset);
    this.uncommitted.add(p);
    this.fetcher.stop(p);
    // It may have stopped at a namesake.
    if (!this.group) p.place.topicId = this.cluster.topics.get(topic)?.topicId ?? p.place.topicId;
    this.fetcher.start(p);
  }

  /** Stops returning a partition's messages until `resume`, and discards prefetched ones. */
  pause(topic: string, partition: number): void {
    const p = this.find(topic, partition);
    p.paused = true;
    this.fetcher.stop(p);
  }

  resume(topic: string, partition: number): void {
    const p = this.find(topic, partition);
    p.paused = false;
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
    this.hold(this.partitions.values());
    this.fetcher.close();
    this.fetcher.arrived.notify();
  }

  abstract close(): Promise<void>;

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/** Reading ahead, by FETCH or SUBSCRIBE: "Reading" in docs/protocol/behaviour.md. */

import { withDefaults } from '../defaults.js';
import { PartitionError, PulseError } from '../errors.js';
import { type Cluster, topicGone } from '../net/cluster.js';
import type { Connection } from '../net/connection.js';
import type { ConsumerOptions } from '../options.js';
import { calls } from '../protocol/tables.js';
import { Batch } from '../records/batch.js';
import { Condition, race } from '../waiting.js';
import { Delivering } from './delivering.js';
import { at, type Chunk, type Partition } from './partition.js';

const fetchesMax = 64;
const fetchWait = 500;
const fetchWaitShared = 25; // where partitions wait for their turn
const refetchesMax = 3;

/**
 * Fills ready, with a loop for each partition. A loop whose signal has aborted touches its
 * partition no more: another one may have it by then.
 */
export class Fetcher {
  readonly options: Required<ConsumerOptions>;
  readonly ready: Chunk[] = [];
  readonly arrived = new Condition();
  private readonly taken = new Condition();
  private readonly subscriptions = new Map<number, Delivering>(); // by node
  private room: number; // for answers that are asked for or wait here; below 0 loops wait for it
  private readonly turns: (() => void)[] = [];

  constructor(
    private readonly cluster: Cluster,
    options: ConsumerOptions,
    private readonly locate: (p: Partition, signal: AbortSignal) => Promise<void>,
  ) {
    this.options = withDefaults(options, {
      start: 'earliest',
      reset: 'stop',
      mode: 'pull',
      skipDamaged: false,
      fetchBytes: 1 << 20,
      bufferBytes: 32 << 20,
    });
    this.room = Math.min(
      Math.floor(this.options.bufferBytes / this.options.fetchBytes),
      fetchesMax,
    );
    if (!this.room) throw new RangeError('bufferBytes must be at least fetchBytes');
  }

  /** Reads on from its position. */
  start(p: Partition): void {
    if (p.reading || p.paused || p.held) return;
    p.next = p.position;
    p.refetches = 0;
    p.reading = new AbortController();
    void this.read(p, p.reading.signal);
  }

  /** Reads a partition no more, and returns nothing more that was read. */
  stop(p: Partition): void {
    p.reading?.abort();
    p.reading = undefined;
    this.drop(p);
  }

  private drop(p: Partition): void {
    p.unsubscribe?.();
    for (const chunk of this.ready.filter((c) => c.partition === p)) this.finish(chunk);
  }

  finish(chunk: Chunk): void {
    this.ready.splice(this.ready.indexOf(chunk), 1);
    chunk.release?.();
    this.taken.notify();
  }

  close(): void {
    for (const subscription of this.subscriptions.values()) void subscription.close();
    this.subscriptions.clear();
  }

  private async read(p: Partition, signal: AbortSignal): Promise<void> {
    const step = (live: Connection): Promise<void> =>
      this.options.mode === 'pull' ? this.fetch(live, p, signal) : this.subscribe(live, p, signal);
    for (;;) {
      try {
        signal.throwIfAborted();
        if (!p.located) await this.locate(p, signal);
        await this.cluster.withLeader('consume', p.place, step);
      } catch (thrown) {
        const e = PulseError.from(thrown, 'UNREADABLE');
        const stillThere = topicGone(e) && (await this.exists(p));
        if (signal.aborted) return;
        p.unsubscribe?.();
        if (!stillThere && !this.recover(p, e)) {
          this.tell(p, e, true);
          return;
        }
        this.cluster.warnOfRetry(p.place, e);
        await p.backoff.wait(e, signal);
      }
    }
  }

  private async exists({ place }: Partition): Promise<boolean> {
    try {
      const topic = await this.cluster.topic(place.topic);
      return topic.topicId === place.topicId && place.partition < topic.partitions.length;
    } catch (e) {
      return PulseError.from(e).retriable;
    }
  }

  private async fetch(live: Connection, p: Partition, signal: AbortSignal): Promise<void> {
    if (--this.room < 0) await new Promise<void>((resolve) => this.turns.push(resolve));
    const release = (): void => {
      this.room++;
      this.turns.shift()?.();
    };
    const request = {
      ...p.place,
      leaderEpoch: -1,
      offset: p.next.offset,
      lastEpoch: p.next.epoch,
      minBytes: 1,
      maxWaitMs: this.room > 0 ? fetchWait : fetchWaitShared,
      maxBytes: this.options.fetchBytes,
      maxRecords: 0,
    };
    let answer;
    try {
      signal.throwIfAborted();
      answer = await race(live.ask(calls.fetch, request, request.maxWaitMs), signal);
      signal.throwIfAborted();
    } catch (e) {
      release();
      throw e;
    }
    this.accept(p, answer.batches, release);
  }

  private async subscribe(live: Connection, p: Partition, signal: AbortSignal): Promise<never> {
    // A new connection brings new credit, which must not come on top of what waits here.
    await this.taken.until(() => this.ready.every((chunk) => chunk.partition !== p), signal);
    signal.throwIfAborted();
    let found = this.subscriptions.get(live.hello.nodeId);
    if (!found || found.broken) {
      found = new Delivering(live, this.options.bufferBytes, this.accept.bind(this));
      this.subscriptions.set(live.hello.nodeId, found);
    }
    return found.follow(p, signal);
  }

  private accept(p: Partition, data: Uint8Array, release: () => void): void {
    let batches: Batch[] = [];
    try {
      batches = Batch.split(data).filter((batch) => batch.next > p.next.offset);
    } finally {
      if (!batches.length) release();
    }
    p.backoff.reset();
    const last = batches.at(-1);
    if (!last) return;
    p.next = at(last.next, last.epoch);
    p.refetches = 0;
    p.fromEarliest = false;
    this.ready.push({ partition: p, batches, records: [], epoch: -1, release });
    this.arrived.notify();
  }

  /** Says whether to go on. */
  private recover(p: Partition, e: PulseError): boolean {
    const { offsets, truncation, damage } = e.details ?? {};
    const { reset, skipDamaged } = this.options;
    const goOn = (offset: bigint, told: boolean): true => {
      p.next = at(offset);
      if (told) this.tell(p, e, false);
      return true;
    };
    if (offsets && p.fromEarliest) return goOn(offsets.earliest, false);
    if (offsets && reset !== 'stop') return goOn(offsets[reset], true);
    if (damage && skipDamaged && damage.nextOffset > p.next.offset)
      return goOn(damage.nextOffset, true);
    if (truncation) {
      this.drop(p);
      const seen = p.position.offset > truncation.endOffset;
      return goOn(seen ? truncation.endOffset : p.position.offset, seen);
    }
    return e.code === 'UNREADABLE' ? p.refetches++ < refetchesMax : e.retriable;
  }

  private tell(p: Partition, cause: PulseError, stopped: boolean): void {
    const error = new PartitionError(p.place, p.next.offset, stopped, cause);
    this.ready.push({ partition: p, batches: [], records: [], epoch: -1, error });
    this.arrived.notify();
  }
}

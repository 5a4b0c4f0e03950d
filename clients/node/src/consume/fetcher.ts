/** Reading ahead, by FETCH or SUBSCRIBE: "Reading" in docs/protocol/behaviour.md. */

import { withDefaults } from '../defaults.js';
import { PartitionError, PulseError } from '../errors.js';
import { Fifo } from '../fifo.js';
import { type Cluster, topicGone } from '../net/cluster.js';
import type { Connection } from '../net/connection.js';
import type { ConsumerOptions } from '../options.js';
import { calls } from '../protocol/tables.js';
import { Batch } from '../records/batch.js';
import { Condition, ignore, race } from '../waiting.js';
import { Budget } from './budget.js';
import { Delivering } from './delivering.js';
import { at, type Chunk, type Partition } from './partition.js';

// Long polls are only for older brokers, which need their few subscriptions for workers.
const fetchWait = 500;
const fetchWaitShared = 25; // where partitions wait for their turn
const refetchesMax = 3;
/** In pull mode, a subscription's credit has this many portions of at most fetchBytes. */
const creditPortions = 4;

/**
 * Fills ready, with a loop for each partition. A loop whose signal has aborted touches its
 * partition no more: another one may have it by then.
 */
export class Fetcher {
  readonly options: Required<ConsumerOptions>;
  readonly ready = new Fifo<Chunk>();
  readonly arrived = new Condition();
  private readonly subscriptions = new Map<Connection, Delivering>();
  private readonly budget: Budget;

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
    this.budget = new Budget(this.options.bufferBytes, this.options.fetchBytes);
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
    for (const chunk of p.chunks.keys()) this.finish(chunk);
  }

  private enqueue(chunk: Chunk): void {
    const p = chunk.partition;
    p.chunks.set(chunk, this.ready.push(chunk));
    p.bufferedBytes += chunk.bytes;
    this.budget.use(chunk.bytes);
    this.arrived.notify();
  }

  finish(chunk: Chunk): void {
    const p = chunk.partition;
    this.ready.remove(p.chunks.get(chunk));
    p.chunks.delete(chunk);
    p.bufferedBytes -= chunk.bytes;
    this.budget.release(chunk.bytes);
    chunk.release?.();
    p.drained.notify();
  }

  close(): void {
    for (const subscription of this.subscriptions.values()) void subscription.close();
    this.subscriptions.clear();
  }

  private async read(p: Partition, signal: AbortSignal): Promise<void> {
    const step = (live: Connection): Promise<void> =>
      this.options.mode === 'pull' ? this.pull(live, p, signal) : this.subscribe(live, p, signal);
    for (;;) {
      try {
        signal.throwIfAborted();
        if (!p.located) await this.locate(p, signal);
        await p.drained.until(() => this.wantsMore(p), signal);
        await this.cluster.withLeader('consume', p.place, step);
      } catch (thrown) {
        const e = PulseError.from(thrown, 'UNREADABLE');
        const stillThere = topicGone(e) && (await this.exists(p));
        if (signal.aborted) return;
        if (!stillThere && !this.recover(p, e)) {
          this.tell(p, e, true);
          return;
        }
        this.cluster.warnOfRetry(p.place, e);
        await p.backoff.wait(e, signal);
      }
    }
  }

  private wantsMore(p: Partition): boolean {
    // A new subscription brings new credit, which must not add to the records that are waiting.
    if (this.options.mode === 'push') return !p.chunks.size;
    // A second response is fetched while the application processes the first.
    return p.bufferedBytes < this.options.fetchBytes || p.chunks.size < 2;
  }

  private async exists({ place }: Partition): Promise<boolean> {
    try {
      const topic = await this.cluster.topic(place.topic);
      return topic.topicId === place.topicId && place.partition < topic.partitions.length;
    } catch (e) {
      return PulseError.from(e).retriable;
    }
  }

  /** Fetches once. If the partition has caught up, it then waits in the subscription. */
  private async pull(live: Connection, p: Partition, signal: AbortSignal): Promise<void> {
    const longPoll = !live.hello.features.includes('many-subscriptions');
    const caughtUp = await this.fetch(live, p, longPoll, signal);
    if (longPoll) p.backoff.reset();
    else if (caughtUp) await this.subscribe(live, p, signal);
  }

  /** Returns whether the partition has caught up. */
  private async fetch(
    live: Connection,
    p: Partition,
    longPoll: boolean,
    signal: AbortSignal,
  ): Promise<boolean> {
    await this.budget.startFetch(longPoll, signal);
    try {
      signal.throwIfAborted();
      const wait = this.budget.fitsFetch(longPoll) ? fetchWait : fetchWaitShared;
      const request = {
        ...p.place,
        leaderEpoch: -1,
        offset: p.next.offset,
        lastEpoch: p.next.epoch,
        minBytes: 1,
        maxWaitMs: longPoll ? wait : 0,
        maxBytes: this.options.fetchBytes,
        maxRecords: 0,
      };
      const response = await race(live.ask(calls.fetch, request, request.maxWaitMs), signal);
      signal.throwIfAborted();
      this.accept(p, response.batches);
      return !response.batches.length || p.next.offset >= response.highWatermark;
    } finally {
      this.budget.endFetch();
    }
  }

  /** Receives pushes until the partition leaves the subscription or gets a new leader. */
  private async subscribe(live: Connection, p: Partition, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted();
    let found = this.subscriptions.get(live);
    if (!found || found.broken) {
      for (const [key, old] of this.subscriptions) if (old.broken) this.subscriptions.delete(key);
      this.subscriptions.set(live, (found = this.openSubscription(live)));
    }
    const began = performance.now();
    const stopWatching = this.cluster.onLeaderMove(p.place, () => p.unsubscribe?.());
    try {
      await found.follow(p);
    } finally {
      stopWatching();
      // Like an empty long poll, a quiet wait is a success.
      if (performance.now() - began >= fetchWait) p.backoff.reset();
    }
  }

  private openSubscription(live: Connection): Delivering {
    const { mode, bufferBytes, fetchBytes } = this.options;
    if (mode === 'push') return new Delivering(live, bufferBytes, 1, this.accept.bind(this));
    const credit = Math.min(bufferBytes, creditPortions * fetchBytes);
    return new Delivering(live, credit, credit / creditPortions, (p, data, release) => {
      release(); // this credit limits only the bytes in transit
      if (p.bufferedBytes < fetchBytes && this.budget.fitsPush(data.length)) this.accept(p, data);
      else p.unsubscribe?.(); // the records are fetched when there is room
    });
  }

  private accept(p: Partition, data: Uint8Array, release: () => void = ignore): void {
    let batches: Batch[] = [];
    try {
      batches = Batch.split(data).filter((batch) => batch.next > p.next.offset);
    } finally {
      if (!batches.length) release();
    }
    const last = batches.at(-1);
    if (!last) return;
    p.backoff.reset();
    p.next = at(last.next, last.epoch);
    p.refetches = 0;
    p.fromEarliest = false;
    this.enqueue({ partition: p, batches, records: [], epoch: -1, bytes: data.length, release });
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
    if (offsets && p.fromEarliest) {
      p.move(at(offsets.earliest), true); // the first batch may start with deleted records
      return true;
    }
    if (offsets && reset !== 'stop') return goOn(offsets[reset], true);
    if (damage && skipDamaged && damage.nextOffset > p.next.offset)
      return goOn(damage.nextOffset, true);
    if (truncation) {
      this.drop(p);
      const seen = p.position.offset > truncation.endOffset;
      return goOn(seen ? truncation.endOffset : p.position.offset, seen);
    }
    if (e.code === 'TOO_MANY_SUBSCRIPTIONS') return this.options.mode === 'pull';
    return e.code === 'UNREADABLE' ? p.refetches++ < refetchesMax : e.retriable;
  }

  private tell(p: Partition, cause: PulseError, stopped: boolean): void {
    const error = new PartitionError(p.place, p.next.offset, stopped, cause);
    this.enqueue({ partition: p, batches: [], records: [], epoch: -1, bytes: 0, error });
  }
}

/** Reading ahead, by FETCH or SUBSCRIBE: "Reading" in docs/protocol/behaviour.md. */

import { withDefaults } from '../defaults.js';
import { type Code, PartitionError, PulseError } from '../errors.js';
import { type Cluster, topicGone } from '../net/cluster.js';
import type { Connection } from '../net/connection.js';
import type { ConsumerOptions } from '../options.js';
import { calls } from '../protocol/tables.js';
import { Batch } from '../records/batch.js';
import { FaultLog, nameOf, Recovery } from '../recovery.js';
import { ignore, race } from '../waiting.js';
import { Budget } from './budget.js';
import { Delivering } from './delivering.js';
import { Inbox, type OnTake } from './inbox.js';
import { at, type Chunk, type Partition } from './partition.js';

/** A subscription that lasts this many milliseconds has worked, even if it got no records. */
const quietWait = 500;
const refetchesMax = 3;
/** In pull mode, a subscription's credit has this many portions of at most fetchBytes. */
const creditPortions = 4;

/** After these errors, only the application can decide where to continue. */
const needsSeek = new Set<Code>(['OFFSET_OUT_OF_RANGE', 'CORRUPT_RECORD', 'UNREADABLE']);

/** The consumer that a fetcher reads for. */
interface Owner {
  locate: (p: Partition, signal: AbortSignal) => Promise<void>;
  onGap: (p: Partition) => void;
  onTake: OnTake | undefined;
  /** Ends a group's member. A consumer without a group has none. */
  endMember: ((error: PartitionError) => void) | undefined;
  /** Makes every read throw an error. */
  fail: (error: PulseError) => void;
}

/**
 * Fills the inbox, with a loop for each partition. A loop whose signal has aborted touches its
 * partition no more: another one may have it by then.
 */
export class Fetcher {
  readonly options: Required<ConsumerOptions>;
  readonly inbox: Inbox;
  private readonly faults = new FaultLog();
  private readonly subscriptions = new Map<Connection, Delivering>();
  private readonly budget: Budget;

  constructor(
    private readonly cluster: Cluster,
    options: ConsumerOptions,
    private readonly owner: Owner,
  ) {
    this.options = withDefaults(options, {
      start: 'earliest',
      reset: 'stop',
      mode: 'pull',
      skipDamaged: false,
      fetchBytes: 1 << 20,
      bufferBytes: 32 << 20,
    });
    const { bufferBytes, fetchBytes } = this.options;
    this.budget = new Budget(bufferBytes, fetchBytes, () => {
      if (this.inbox.parked.size) this.inbox.arrived.notify(); // a waiting poll makes room
    });
    this.inbox = new Inbox(this.budget, fetchBytes, owner.onGap, owner.onTake);
  }

  /** Reads on from its position. */
  start(p: Partition): void {
    if (p.reading || p.paused || p.held) return;
    p.next = p.position;
    p.refetches = 0;
    p.reading = new AbortController();
    p.awaitsSeek = false;
    p.recovery = new Recovery(this.faults, nameOf(p.place));
    void this.read(p, p.recovery, p.reading.signal);
  }

  /** Reads a partition no more, and returns nothing more that was read. */
  stop(p: Partition): void {
    p.reading?.abort();
    p.reading = undefined;
    p.recovery?.forget();
    this.drop(p);
  }

  private drop(p: Partition): void {
    p.unsubscribe?.();
    this.inbox.drop(p);
  }

  /** Discards paused partitions' records while they keep the other partitions from reading. */
  makeRoom(): void {
    for (const p of this.inbox.parked) {
      if (!(this.options.mode === 'pull' ? this.budget.blocked : this.budget.halfFull)) return;
      this.stop(p);
    }
  }

  /** Decodes a partition's next batch, and returns whether it has records. */
  open(p: Partition): boolean {
    try {
      return this.inbox.open(p);
    } catch (thrown) {
      const e = PulseError.from(thrown, 'UNREADABLE');
      this.stop(p);
      p.next = p.position;
      this.reportStop(p, e);
      return false;
    }
  }

  close(): void {
    for (const subscription of this.subscriptions.values()) void subscription.close();
    this.subscriptions.clear();
  }

  private async read(p: Partition, recovery: Recovery, signal: AbortSignal): Promise<void> {
    const step = (live: Connection): Promise<void> =>
      this.options.mode === 'pull' ? this.pull(live, p, signal) : this.subscribe(live, p, signal);
    for (;;) {
      try {
        signal.throwIfAborted();
        if (!p.located) await this.owner.locate(p, signal);
        await p.drained.until(() => this.wantsMore(p), signal);
        await this.cluster.withLeader('consume', p.place, step);
      } catch (thrown) {
        const e = PulseError.from(thrown, 'UNREADABLE');
        const stillThere = topicGone(e) && (await this.exists(p));
        if (signal.aborted) return;
        if (stillThere || this.recover(p, e)) {
          recovery.retryingRead(this.cluster, p.place, e, p.backoff);
          await p.backoff.wait(e, signal);
        } else if (this.reportStop(p, e)) {
          await recovery.wait(e, signal);
          // Errors must not pile up while the application isn't polling.
          await p.drained.until(() => !p.chunks.last?.error, signal).catch(ignore);
        } else {
          return;
        }
      }
    }
  }

  private wantsMore(p: Partition): boolean {
    if (p.paused) return false;
    // A new subscription brings new credit, which must not add to the records that are waiting.
    if (this.options.mode === 'push') return !p.chunks.first;
    return p.bufferedBytes < this.options.fetchBytes;
  }

  /** Reports that an error has stopped a partition, and returns whether to try it again. */
  private reportStop(p: Partition, e: PulseError): boolean {
    const { endMember } = this.owner;
    const error = new PartitionError(p.place, p.next.offset, true, e);
    if (endMember && topicGone(e)) {
      error.explain('stopped until the topic exists again');
    } else if (endMember && !e.temporary && !needsSeek.has(e.code)) {
      endMember(error.explain('the consumer is leaving its group'));
      return false;
    } else if (e.permanent) {
      p.recovery?.stopped(e);
      this.owner.fail(e);
      return false;
    } else {
      p.awaitsSeek = !e.temporary;
    }
    if (p.recovery?.stopped(error)) this.inbox.addError(p, error);
    return !p.awaitsSeek;
  }

  private async exists({ place }: Partition): Promise<boolean> {
    try {
      const topic = await this.cluster.topic(place.topic);
      return topic.topicId === place.topicId && place.partition < topic.partitions.length;
    } catch (e) {
      return PulseError.from(e).temporary;
    }
  }

  /** Fetches once. If the partition has caught up, it then waits in the subscription. */
  private async pull(live: Connection, p: Partition, signal: AbortSignal): Promise<void> {
    if (await this.fetch(live, p, signal)) await this.subscribe(live, p, signal);
  }

  /** Returns whether the partition has caught up. */
  private async fetch(live: Connection, p: Partition, signal: AbortSignal): Promise<boolean> {
    await this.budget.startFetch(signal);
    try {
      signal.throwIfAborted();
      if (p.paused) return false;
      const request = {
        ...p.place,
        leaderEpoch: -1,
        offset: p.next.offset,
        lastEpoch: p.next.epoch,
        minBytes: 1,
        maxWaitMs: 0,
        maxBytes: this.options.fetchBytes,
        maxRecords: 0,
      };
      const response = await race(live.ask(calls.fetch, request), signal);
      signal.throwIfAborted();
      this.budget.noteResponse(response.batches.length);
      if (!this.budget.fits(response.batches.length)) return false;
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
      await found.follow(p, () => p.recovery?.subscribed());
    } finally {
      stopWatching();
      if (performance.now() - began >= quietWait) p.backoff.reset();
    }
  }

  private openSubscription(live: Connection): Delivering {
    const { mode, bufferBytes, fetchBytes } = this.options;
    if (mode === 'push') {
      return new Delivering(live, {
        creditBytes: bufferBytes,
        portionBytes: 1,
        whenRoom: (send) => {
          send();
        },
        accept: (p, data, from) => {
          if (p.paused && p.bufferedBytes >= fetchBytes) from.leave(p);
          this.accept(p, data, from.returnCredit);
        },
      });
    }
    // This credit limits the bytes in transit, which may arrive when the buffer is already full.
    const creditBytes = Math.min(Math.ceil(bufferBytes / 4), creditPortions * fetchBytes);
    return new Delivering(live, {
      creditBytes,
      portionBytes: creditBytes / creditPortions,
      whenRoom: this.budget.whenRoom.bind(this.budget),
      accept: (p, data, from) => {
        if (p.bufferedBytes >= fetchBytes) from.leave(p);
        try {
          if (this.budget.fits(data.length)) this.accept(p, data);
          else p.unsubscribe?.(); // the records are fetched when there is room
        } finally {
          from.returnCredit(data.length);
        }
      },
    });
  }

  private accept(p: Partition, data: Uint8Array, returnCredit?: Chunk['returnCredit']): void {
    let last: Batch | undefined;
    try {
      last = Batch.split(data).findLast((batch) => batch.next > p.next.offset);
    } finally {
      if (!last) returnCredit?.(data.length);
    }
    if (!last) return;
    p.worked();
    p.next = at(last.next, last.epoch);
    p.refetches = 0;
    p.fromEarliest = false;
    this.inbox.add(p, data, returnCredit);
  }

  /** Says whether to go on. */
  private recover(p: Partition, e: PulseError): boolean {
    const { offsets, truncation, damage } = e.details ?? {};
    const { reset, skipDamaged } = this.options;
    const goOn = (offset: bigint, told: boolean): true => {
      p.next = at(offset);
      if (told) this.inbox.addError(p, new PartitionError(p.place, offset, false, e));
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
    return e.code === 'UNREADABLE' ? p.refetches++ < refetchesMax : this.cluster.retries(e);
  }
}

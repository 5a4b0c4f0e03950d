/** All that is leased to a queue consumer, and how much more brokers may lease. */

import type { Filled } from '../defaults.js';
import type { PulseError } from '../errors.js';
import { type Assignment, type Member, timeToClose } from '../member.js';
import { type Cluster, idOf } from '../net/cluster.js';
import type { Connection } from '../net/connection.js';
import type { QueueOptions } from '../options.js';
import { Settlement } from '../protocol/settle.js';
import { FaultLog } from '../recovery.js';
import { Condition, ignore, limited, race } from '../waiting.js';
import { Leasing } from './leasing.js';
import type { QueueMessage } from './message.js';
import { Pace } from './pace.js';
import { LeasedPartition } from './partition.js';

const tickMs = 25;
/** This many jobs may wait for their handlers' sends without using up the automatic prefetch. */
const sendingMax = 1024;

export class Leases {
  readonly ready = new Set<QueueMessage>(); // in order
  readonly errors: PulseError[] = []; // to be thrown once each
  readonly faults = new FaultLog();
  readonly arrived = new Condition();
  readonly idle = new Condition();
  readonly running = new Set<QueueMessage>(); // the jobs in loop bodies and handlers
  sending = 0; // the running jobs whose handlers have returned, and that wait for their sends
  /** The offset after the highest one that each partition has delivered, by idOf. */
  readonly receivedEnds = new Map<string, bigint>();
  // A new iterator for each job would have to skip all the deleted entries again.
  private oldest = this.ready.values();
  private readonly partitions = new Set<LeasedPartition>();
  /** The partitions that have jobs or outcomes, or are stopping. The others need no attention. */
  readonly active = new Set<LeasedPartition>();
  private readonly subscribers = new Map<string, Set<LeasedPartition>>(); // by subscription key
  private readonly subscriptions = new Map<string, Leasing>();
  private readonly pace: Pace;
  private hung = 0; // the running jobs that have outlasted the handle timeout
  private granting = false;
  private closing = false;
  private ticker: NodeJS.Timeout | undefined;

  constructor(
    readonly cluster: Cluster,
    readonly options: Filled<QueueOptions, 'start' | 'concurrency' | 'handleTimeout'>,
    readonly endWorker: (error: PulseError) => void,
  ) {
    this.pace = new Pace(options.concurrency);
  }

  assign(given: Assignment, { join: { group, memberId }, known }: Member): void {
    this.ticker ??= setInterval(() => {
      this.tick();
    }, tickMs).unref();
    for (const p of this.partitions) {
      if (p.stopped) continue;
      if (given.get(idOf(p.place))?.ownerEpoch === p.place.ownerEpoch) given.delete(idOf(p.place));
      else p.stop();
    }
    const earlier = new Map<string, LeasedPartition[]>([...given.keys()].map((id) => [id, []]));
    for (const p of this.partitions) earlier.get(idOf(p.place))?.push(p);
    for (const [id, place] of given) {
      const start = known.isNew(place) ? 'earliest' : this.options.start;
      const owned = { ...place, group, memberId };
      this.partitions.add(new LeasedPartition(this, owned, start, earlier.get(id) ?? []));
    }
  }

  stop(): void {
    for (const p of this.partitions) p.stop();
    this.arrived.notify();
  }

  /** Makes one poll throw an error, unless the same error is already waiting for a poll. */
  report(error: PulseError): void {
    if (this.errors.every(({ message }) => message !== error.message)) this.errors.push(error);
    this.arrived.notify();
  }

  /** Moves a partition to its member's subscription on a connection, and returns that. */
  subscribe(p: LeasedPartition, live: Connection): Leasing {
    const { group, memberId } = p.place;
    const key = `${live.hello.nodeId} ${memberId}`;
    this.unsubscribe(p);
    this.subscribers.set(key, (this.subscribers.get(key) ?? new Set()).add(p));
    let found = this.subscriptions.get(key);
    if (!found || found.broken)
      this.subscriptions.set(key, (found = new Leasing(live, key, group, memberId, this.pace)));
    return found;
  }

  private unsubscribe(p: LeasedPartition): void {
    if (p.subscription) this.subscribers.get(p.subscription.key)?.delete(p);
  }

  private hasAttached(key: string): boolean {
    for (const p of this.subscribers.get(key) ?? []) if (p.attached && !p.stopped) return true;
    return false;
  }

  /** Starts and returns the oldest job that is ready. */
  take(): QueueMessage | undefined {
    // An iterator that has reached the end would never see later jobs.
    const message = this.ready.size ? this.oldest.next().value : undefined;
    if (!message) return undefined;
    this.ready.delete(message);
    message.begun = this.pace.progressAt = performance.now();
    return message;
  }

  /** Waits until a poll should look for a job again. */
  waitForJob(signal: AbortSignal | undefined): Promise<void> {
    if (this.subscriptions.size > 1) this.grantSoon(); // a waiting poll can end the sharing
    return this.arrived.wait(signal);
  }

  forget(message: QueueMessage): void {
    if (this.ready.delete(message)) return;
    this.pace.finished(message.value?.length ?? 0, message.arrivedAt, performance.now());
    this.grantSoon();
  }

  private wanted(): number {
    const { prefetch, concurrency } = this.options;
    const usual =
      prefetch ?? concurrency + this.pace.prefetch() + Math.min(this.sending, sendingMax);
    if (!this.hung) return usual;
    if (this.hung >= concurrency && !this.arrived.hasWaiters) return 0;
    return Math.max(usual - this.hung, 1);
  }

  /** Credit goes in portions: not while more than half of it still waits here. */
  grantSoon(): void {
    if (this.granting || this.ready.size > this.wanted() / 2) return;
    this.granting = true;
    setImmediate(() => {
      this.grant();
    });
  }

  private grant(): void {
    this.granting = false;
    for (const p of this.active) if (!p.busy && !p.stopped) this.active.delete(p);
    const shared = this.sharedRoom();
    if (shared !== undefined && shared < 0) this.decline(-shared);
    for (const [key, subscription] of this.subscriptions) {
      const its = [...this.active].filter((p) => p.subscription?.key === key);
      const room = its.reduce((left, p) => left - p.held.size, this.wanted());
      if (!this.subscribers.get(key)?.size) {
        if (this.closing) continue; // close waits for the broker's response
        this.subscriptions.delete(key);
        this.subscribers.delete(key);
        void subscription.close({ release: true });
      } else if (shared === undefined && room < 0 && this.hoarding(-room)) {
        // It has become slow, and others may be idle.
        const held = new Set(its.flatMap((p) => [...p.held]));
        const newest = [...this.ready].filter((m) => held.has(m)).slice(room);
        for (const message of newest) message.settle(Settlement.release, ignore);
      } else if (this.hasAttached(key) && its.every((p) => !p.attaching)) {
        if (shared === undefined) subscription.grant(room);
        else if (shared > 0 && this.pace.mayGrant(subscription.node, performance.now()))
          subscription.grant(Math.min(room, shared));
      }
    }
  }

  /** Returns the room for the jobs of all brokers together, unless each has its own. */
  private sharedRoom(): number | undefined {
    const { concurrency } = this.options;
    if (this.subscriptions.size < 2) return undefined;
    if (this.wanted() > concurrency || this.pace.prefetch() > 0) return undefined;
    const room = [...this.active].reduce((left, p) => left - p.held.size, concurrency);
    // A full worker that still polls wants more jobs than its concurrency.
    return room <= 0 && this.arrived.hasWaiters && !this.ready.size ? undefined : room;
  }

  /** Declines the newest waiting jobs, unless they are likely to start soon. */
  private decline(surplus: number): void {
    const [[first], now] = [this.ready, performance.now()];
    if (!first || !this.pace.shouldDecline(first.arrivedAt, now)) return;
    const newest = new Set([...this.ready].slice(-surplus));
    for (const { held, subscription } of this.active) {
      for (const message of held) {
        if (!newest.has(message)) continue;
        if (subscription) this.pace.declined(subscription.node, now);
        message.settle(Settlement.decline, (error) => {
          if (subscription && !error)
            this.pace.confirmed(subscription.node, performance.now() - now);
        });
      }
    }
  }

  private hoarding(excess: number): boolean {
    const [first] = this.ready;
    return !!first && this.pace.hoarding(excess, first.arrivedAt, performance.now());
  }

  private tick(): void {
    for (const p of this.active) {
      if (p.stopped && !p.busy) {
        this.active.delete(p);
        this.partitions.delete(p);
        this.unsubscribe(p);
      } else {
        p.tick(performance.now());
      }
    }
    const overdue = performance.now() - this.options.handleTimeout;
    this.hung = [...this.running].filter((m) => m.lost && (m.begun ?? overdue) < overdue).length;
    const [first] = this.ready;
    if (first) this.pace.waiting(first.arrivedAt, performance.now());
    this.grant();
    this.oldest = this.ready.values(); // an idle iterator retains the set's old tables
    this.idle.notify();
  }

  async close(deadline: number): Promise<void> {
    this.closing = true;
    this.stop();
    const { idle } = this;
    const partitions = [...this.partitions];
    await idle.within(deadline - performance.now(), () => partitions.every((p) => !p.held.size));
    await idle.within(timeToClose(deadline), () => partitions.every((p) => !p.settler.busy));
    clearInterval(this.ticker);
    for (const all of [this.partitions, this.active, this.subscribers]) all.clear();
    // The broker releases the jobs that are running or in transit. Any other unsettled job may
    // have thrown the error that is closing the worker, so its attempt must count.
    const abandoned = partitions.filter((p) =>
      [...p.held.values()].some((m) => !this.running.has(m)),
    );
    const closings = [...this.subscriptions.values()].map((s) =>
      s.close({ release: abandoned.every((p) => p.subscription !== s) }),
    );
    this.subscriptions.clear();
    for (const p of partitions)
      for (const message of p.held) message.lose('it was not settled when the worker closed');
    await limited(timeToClose(0), (signal) => race(Promise.all(closings), signal)).catch(ignore);
    warnOfUnconfirmed(partitions);
  }
}

function warnOfUnconfirmed(partitions: LeasedPartition[]): void {
  const count = partitions.reduce((sum, p) => sum + p.settler.unconfirmed, 0);
  const [first] = partitions;
  if (!first || !count) return;
  process.emitWarning(
    `the worker has closed before the broker confirmed its acks or nacks; those jobs may run again (group "${first.place.group}", jobs: ${count})`,
    { code: 'PULSEMQ_LEASE_LOST' },
  );
}

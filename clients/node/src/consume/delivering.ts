/** Records that a broker pushes. */

import { setImmediate } from 'node:timers/promises';

import { PulseError } from '../errors.js';
import { idOf, type Place } from '../net/cluster.js';
import type { Connection } from '../net/connection.js';
import { Subscription } from '../net/subscription.js';
import { writeCreditRequest } from '../protocol/credit.js';
import { readDeliverPush } from '../protocol/deliver.js';
import type { SubscribeRequest } from '../protocol/subscribe.js';
import { calls, commands } from '../protocol/tables.js';
import type { Reader } from '../wire.js';
import { itemsMax, type Partition } from './partition.js';

const blank = { subscription: 0n, add: [], remove: [], creditBytes: 0n, close: false };
const credit = { command: commands.CREDIT.number, version: 1, write: writeCreditRequest };

/** One partition's stay in a subscription. Its cookie identifies the pushes that belong to it. */
interface Entry {
  p: Partition;
  cookie: number;
  resolve(): void;
  reject(error: unknown): void;
}

/** A consumer's subscription at one broker. It batches changes, with one SUBSCRIBE in flight. */
export class Delivering extends Subscription<SubscribeRequest> {
  private lastCookie = 0;
  private readonly entries = new Map<string, Entry>();
  private readonly additions = new Map<string, Entry>();
  private readonly removals = new Map<string, Place>();
  private sending = false;
  private owed = 0;

  /**
   * `accept` receives each push, and must call `release` once to return its credit. Credit is sent
   * to the broker when `portionBytes` are owed.
   */
  constructor(
    live: Connection,
    creditBytes: number,
    private readonly portionBytes: number,
    private readonly accept: (p: Partition, data: Uint8Array, release: () => void) => void,
  ) {
    super(live, calls.subscribe, blank, { creditBytes: BigInt(creditBytes) });
  }

  /** Subscribes to a partition. Resolves when it is unsubscribed, and rejects after an error. */
  follow(p: Partition): Promise<void> {
    return new Promise((resolve, reject) => {
      const place = { ...p.place }; // a seek may change the topic ID
      const id = idOf(place);
      const entry = { p, cookie: ++this.lastCookie >>> 0, resolve, reject };
      this.entries.set(id, entry);
      this.additions.set(id, entry);
      p.unsubscribe = () => {
        p.unsubscribe = undefined;
        this.entries.delete(id);
        if (!this.additions.delete(id)) this.removals.set(id, place);
        void this.sendChanges();
        resolve();
      };
      void this.sendChanges();
    });
  }

  private async sendChanges(): Promise<void> {
    if (this.sending) return;
    this.sending = true;
    try {
      await this.opened;
      await setImmediate();
      while (!this.broken && this.additions.size + this.removals.size) await this.sendBatch();
    } catch (e) {
      this.failAll(e);
    }
    this.sending = false;
  }

  private async sendBatch(): Promise<void> {
    // All removals go first, because a partition may be waiting to be added again.
    const remove = [...take(this.removals, itemsMax).values()];
    const added = take(this.additions, itemsMax - remove.length);
    const add = [...added.values()].map(({ p: { place, next }, cookie }) => ({
      ...place,
      leaderEpoch: -1,
      offset: next.offset,
      lastEpoch: next.epoch,
      cookie,
    }));
    try {
      for (const refusal of (await this.change({ add, remove })).errors)
        this.fail(added.get(idOf(refusal)), PulseError.refused(refusal.error));
    } catch (e) {
      for (const entry of added.values()) this.fail(entry, e);
      if (!remove.length) return;
      // The broker would keep pushing the removed partitions, so the others start over.
      for (const { p } of this.entries.values()) p.unsubscribe?.();
      void this.close();
    }
  }

  private fail(entry: Entry | undefined, error: unknown): void {
    if (!entry || this.entries.get(idOf(entry.p.place)) !== entry) return;
    entry.reject(error);
    entry.p.unsubscribe?.();
  }

  protected failAll(error: unknown): void {
    for (const entry of this.entries.values()) this.fail(entry, error);
  }

  private returnCredit(bytes: number): void {
    if ((this.owed += bytes) < this.portionBytes) return;
    this.live.tell(credit, { subscription: this.id, bytes: BigInt(this.owed) });
    this.owed = 0;
  }

  protected receive(r: Reader): void {
    const push = readDeliverPush(r);
    const release = this.returnCredit.bind(this, push.batches.length);
    const entry = this.entries.get(idOf(push));
    if (entry?.cookie !== push.cookie) {
      release();
      return;
    }
    try {
      if (push.error) throw PulseError.refused(push.error);
      this.accept(entry.p, push.batches, release);
    } catch (e) {
      this.fail(entry, e); // later pushes would leave a gap
    }
  }
}

/** Moves the oldest entries of a map to a new one. */
function take<T>(from: Map<string, T>, count: number): Map<string, T> {
  const taken = new Map<string, T>();
  for (const [key, value] of from) {
    if (taken.size === count) break;
    taken.set(key, value);
    from.delete(key);
  }
  return taken;
}

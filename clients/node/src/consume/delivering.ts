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
  leaving?: boolean; // it accepts pushes until the broker has confirmed its removal
  onAdded(): void;
  resolve(): void;
  reject(error: unknown): void;
}

/** How a subscription's pushes are received and paid for. */
export interface Flow {
  creditBytes: number;
  /** Credit is sent to the broker when this much is owed. */
  portionBytes: number;
  /** Delays the sending of credit. */
  whenRoom(send: () => void): void;
  /** Receives a push. It must pass the push's size to `returnCredit`, now or later. */
  accept(p: Partition, data: Uint8Array, from: Delivering): void;
}

/** A consumer's subscription at one broker. It batches changes, with one SUBSCRIBE in flight. */
export class Delivering extends Subscription<SubscribeRequest> {
  private lastCookie = 0;
  private readonly entries = new Map<string, Entry>();
  private readonly additions = new Map<string, Entry>();
  private readonly removals = new Map<string, Place>();
  private sending = false;
  private owed = 0;
  private awaitingRoom = false;

  constructor(
    live: Connection,
    private readonly flow: Flow,
  ) {
    super(live, calls.subscribe, blank, { creditBytes: BigInt(flow.creditBytes) });
  }

  /** Subscribes to a partition. Resolves when it is unsubscribed, and rejects after an error. */
  follow(p: Partition, onAdded: () => void): Promise<void> {
    return new Promise((resolve, reject) => {
      const place = { ...p.place }; // a seek may change the topic ID
      const id = idOf(place);
      const entry: Entry = { p, cookie: ++this.lastCookie >>> 0, onAdded, resolve, reject };
      this.entries.set(id, entry);
      this.additions.set(id, entry);
      p.unsubscribe = () => {
        p.unsubscribe = undefined;
        this.entries.delete(id);
        if (!this.additions.delete(id) && !entry.leaving) this.removals.set(id, place);
        void this.sendChanges();
        resolve();
      };
      void this.sendChanges();
    });
  }

  /** Unsubscribes a partition, but still accepts the pushes that are in transit. */
  leave(p: Partition): void {
    const id = idOf(p.place);
    const entry = this.entries.get(id);
    if (!entry || entry.leaving) return;
    entry.leaving = true;
    this.removals.set(id, { ...p.place });
    void this.sendChanges();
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
    const leaving = remove.map((place) => this.entries.get(idOf(place))).filter((e) => e?.leaving);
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
      for (const entry of leaving) if (this.isCurrent(entry)) entry.p.unsubscribe?.();
      for (const entry of added.values()) if (this.isCurrent(entry)) entry.onAdded();
    } catch (e) {
      for (const entry of added.values()) this.fail(entry, e);
      if (!remove.length) return;
      // The broker would keep pushing the removed partitions, so the others start over.
      if (PulseError.from(e).retriable) this.failAll(e); // with a backoff
      for (const { p } of this.entries.values()) p.unsubscribe?.();
      void this.close();
    }
  }

  private isCurrent(entry: Entry | undefined): entry is Entry {
    return !!entry && this.entries.get(idOf(entry.p.place)) === entry;
  }

  private fail(entry: Entry | undefined, error: unknown): void {
    if (!this.isCurrent(entry)) return;
    entry.reject(error);
    entry.p.unsubscribe?.();
  }

  protected failAll(error: unknown): void {
    for (const entry of this.entries.values()) this.fail(entry, error);
  }

  readonly returnCredit = (bytes: number): void => {
    this.owed += bytes;
    if (this.owed < this.flow.portionBytes || this.awaitingRoom) return;
    this.awaitingRoom = true;
    this.flow.whenRoom(() => {
      if (!this.broken) this.live.tell(credit, { subscription: this.id, bytes: BigInt(this.owed) });
      this.owed = 0;
      this.awaitingRoom = false;
    });
  };

  protected receive(r: Reader): void {
    const push = readDeliverPush(r);
    const entry = this.entries.get(idOf(push));
    if (entry?.cookie !== push.cookie) {
      this.returnCredit(push.batches.length);
      return;
    }
    try {
      if (push.error) throw PulseError.refused(push.error);
      this.flow.accept(entry.p, push.batches, this);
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

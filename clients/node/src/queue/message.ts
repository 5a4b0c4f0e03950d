/** A record that is leased to the member of a queue group. */

import type { LeasedRange } from '../protocol/leased.js';
import { Settlement } from '../protocol/settle.js';
import type { ConsumerRecord } from '../records/record.js';
import { optional } from '../waiting.js';
import type { Done, Settler } from './settler.js';

const day = 86_400_000;
const reasonMax = 341; // characters, of three bytes at most: the broker takes 1024 bytes

/**
 * A message that is this member's until it is settled. Its lease is extended meanwhile. Each way to
 * settle it takes effect by itself, and may be awaited for the broker's answer.
 */
export class QueueMessage {
  readonly key: Buffer | null;
  readonly value: Buffer | null;
  /** How often it has been delivered, with this time. */
  readonly attempt: number;
  /** When this attempt fails it is dead. */
  readonly last: boolean;
  settled = false;
  /** Its lease could not be extended; somebody else may have it. */
  lost = false;
  /** @internal When the application was given it. */
  begun: number | undefined;
  /** @internal */
  extendAt: number;

  constructor(
    readonly record: ConsumerRecord,
    lease: LeasedRange,
    private leaseMs: number,
    private readonly source: { settler: Settler; forget(message: QueueMessage): void },
  ) {
    this.key = record.key;
    this.value = record.value;
    this.attempt = lease.attempt;
    this.last = lease.last ?? false;
    this.extendAt = performance.now() + leaseMs / 2;
  }

  /** It is done. */
  ack(): Promise<void> {
    return this.awaited(Settlement.ack);
  }

  /** It comes again after so many milliseconds, at most 7 days; 0 takes the topic's back-off. */
  nack(delay = 0, reason = ''): Promise<void> {
    return this.awaited(Settlement.nack, Math.min(Math.max(delay, 0), 7 * day), reason);
  }

  /** It goes to the dead-letter topic, whatever attempts are left. */
  reject(reason = ''): Promise<void> {
    return this.awaited(Settlement.reject, 0, reason);
  }

  /** It was not looked at: it is available at once, and this attempt does not count. */
  release(): Promise<void> {
    return this.awaited(Settlement.release);
  }

  /** Its lease begins anew, for 100 ms to a day; by default for the length that it had. */
  extend(ms = 0): Promise<void> {
    this.leaseMs = Math.min(Math.max(ms || this.leaseMs, 100), day);
    this.extendAt = performance.now() + this.leaseMs / 2;
    return this.awaited(Settlement.extend, this.leaseMs);
  }

  private awaited(outcome: number, delayMs = 0, reason = ''): Promise<void> {
    if (this.settled) throw new TypeError('the message has an outcome already');
    const answer = new Promise<void>((resolve, reject) => {
      const done: Done = (error) => {
        if (error) reject(error);
        else resolve();
      };
      this.settle(outcome, done, delayMs, reason);
    });
    return optional(answer);
  }

  /** @internal Does nothing to a message that has an outcome. */
  settle(outcome: number, done: Done, delayMs = 0, reason = ''): void {
    if (this.settled) return;
    const what = { attempt: this.attempt, outcome, delayMs, reason: reason.slice(0, reasonMax) };
    this.source.settler.add(this.record.offset, what, done);
    this.settled = outcome !== Settlement.extend;
    if (this.settled) this.source.forget(this);
  }

  /** @internal Extends the lease on the application's behalf. */
  keep(): void {
    const again = performance.now() + this.leaseMs / 2;
    this.extendAt = Infinity;
    const done: Done = (error) => {
      this.extendAt = again;
      if (error?.code === 'LEASE_LOST') this.lose();
    };
    this.settle(Settlement.extend, done, this.leaseMs);
  }

  /** @internal */
  lose(): void {
    this.lost = true;
    this.source.forget(this);
  }
}

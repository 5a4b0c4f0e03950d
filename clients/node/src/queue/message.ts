/** A job that is leased to a worker. */

import { PulseError } from '../errors.js';
import type { LeasedRange } from '../protocol/leased.js';
import { Settlement } from '../protocol/settle.js';
import type { ConsumerRecord } from '../records/record.js';
import { decode, type Serializer } from '../serializer.js';
import { ignore, optional } from '../waiting.js';
import { Confirmation } from './confirmation.js';
import { cut } from './reason.js';
import type { Done, Settler } from './settler.js';

const day = 86_400_000;
const alreadySettled =
  'the message was already settled; a job is also acked when its handler returns';
const reserved = 'an open transaction has acknowledged the job';

/** The transaction that has acknowledged a job. */
interface Reserver {
  /** Makes it abort. Returns false if its function has returned. */
  veto(cause: unknown): boolean;
}

interface Source {
  settler: Settler;
  forget(message: QueueMessage): void;
  warnOfLoss(message: QueueMessage, cause: string): void;
}

/**
 * A job that is leased to this worker. The lease is renewed until you settle the job.
 *
 * `ack`, `nack`, `reject`, `release` and `snooze` take effect without being awaited. Await them to
 * wait for the broker's confirmation. A failure rejects the promise, or goes to `onError` if you
 * don't await it. Repeating an outcome returns its first result, and a different one is an error.
 * Each of them except `ack` aborts an open transaction that has acknowledged the job.
 */
export class QueueMessage {
  readonly key: Buffer | null;
  readonly value: Buffer | null;
  /** The number of this delivery attempt, starting at 1. */
  readonly attempt: number;
  /** Whether this is the final attempt. If it fails, the job is dead-lettered. */
  readonly last: boolean;
  settled = false;
  /** Whether the lease was lost, in which case another worker may have the job. */
  lost = false;
  /** @internal */
  readonly arrivedAt = performance.now();
  /** @internal When the application was given it. */
  begun: number | undefined;
  /** @internal */
  extendAt: number;
  readonly #source: Source; // hidden from loggers, which would print the whole client
  #canceled: AbortController | undefined; // created only if the application uses the signal
  #tx: Reserver | undefined; // the open transaction that acknowledges it
  #loss: string | undefined; // why its lease was lost
  #holding = false; // the broker holds it for a transaction, so renewals are expected to fail
  #passed = false; // its loop or handler moved on while the transaction was open
  #failure: string | undefined; // why its transaction failed; turns a handler's ack into a nack
  #confirmedEnd: number; // of the last lease that the broker has granted
  #outcome: number | undefined;
  #confirmation: Promise<void> | undefined; // of the outcome that the application has called

  constructor(
    readonly record: ConsumerRecord,
    lease: LeasedRange,
    private leaseMs: number,
    source: Source,
  ) {
    this.#source = source;
    this.key = record.key;
    this.value = record.value;
    this.attempt = lease.attempt;
    this.last = lease.last ?? false;
    this.extendAt = this.arrivedAt + leaseMs / 2;
    this.#confirmedEnd = this.arrivedAt + leaseMs;
  }

  /**
   * Aborts when the lease is lost. That includes a lease that expires during an outage or after
   * `handleTimeout`, and the timeout of a close. Stop the job then, because its outcome will fail.
   */
  get signal(): AbortSignal {
    this.#canceled ??= new AbortController();
    if (this.lost) this.#canceled.abort();
    return this.#canceled.signal;
  }

  /** Deserializes the value, as JSON by default. It throws UNDECODABLE on failure. */
  decode<T = unknown>(serializer?: Serializer<T>): T {
    return decode(this.record, serializer);
  }

  /**
   * Marks the job as done. It is cheapest if you don't await it. After another outcome it does
   * nothing, and its promise rejects.
   */
  ack(): Promise<void> {
    if (this.settled && !(this.#confirmation && this.#outcome === Settlement.ack))
      return optional(Promise.reject(new TypeError(alreadySettled)));
    return this.awaited(Settlement.ack);
  }

  /** Retries the job after `delay` milliseconds, up to 7 days. 0 uses the queue's backoff. */
  nack(delay = 0, reason = ''): Promise<void> {
    if (!(delay >= 0 && delay <= 7 * day))
      throw new RangeError(`delay is ${delay}; it must be from 0 to 7 days`);
    return this.awaited(Settlement.nack, Math.ceil(delay), reason);
  }

  /** Dead-letters the job immediately, even if it has attempts left. */
  reject(reason = ''): Promise<void> {
    return this.awaited(Settlement.reject, 0, reason);
  }

  /** Returns the job to the queue immediately, without counting the attempt. */
  release(): Promise<void> {
    return this.awaited(Settlement.release);
  }

  /** Delivers the job again after `delay` milliseconds, up to 7 days. The attempt doesn't count. */
  snooze(delay: number): Promise<void> {
    if (!(delay > 0 && delay <= 7 * day))
      throw new RangeError(`delay is ${delay}; it must be more than 0 and at most 7 days`);
    return this.awaited(Settlement.release, Math.ceil(delay));
  }

  /** Renews the lease. The duration is 100 ms to 1 day, and defaults to the previous one. */
  extend(ms = 0): Promise<void> {
    if (ms !== 0 && !(ms >= 100 && ms <= day))
      throw new RangeError(`the duration is ${ms}; it must be from 100 ms to 1 day`);
    this.leaseMs = Math.ceil(ms) || Math.min(Math.max(this.leaseMs, 100), day);
    this.extendAt = performance.now() + this.leaseMs / 2;
    return this.awaited(Settlement.extend, this.leaseMs);
  }

  /** Describes the job for logs, without its key, value or headers. The offset is a string. */
  toJSON(): object {
    const { topic, partition, offset, timestamp } = this.record;
    const { attempt, last } = this;
    return { topic, partition, offset: String(offset), timestamp, attempt, last };
  }

  private awaited(outcome: number, delayMs = 0, reason = ''): Promise<void> {
    if (this.#confirmation && outcome === this.#outcome) return this.#confirmation;
    if (this.settled) throw new TypeError(alreadySettled);
    if (outcome !== Settlement.extend) {
      if (outcome !== Settlement.ack) this.abortTransaction();
      if (this.#tx) throw new TypeError(reserved);
      this.#failure = undefined;
    }
    const confirmation = new Confirmation(this.#source.settler);
    if (outcome !== Settlement.extend) this.#confirmation = confirmation;
    this.settle(outcome, confirmation.done, delayMs, reason);
    return confirmation;
  }

  /** @internal Takes the job back from its transaction, unless that has begun to commit. */
  abortTransaction(): void {
    const text = 'a job that the transaction had acknowledged was nacked, rejected or released';
    if (this.#tx?.veto(new PulseError('INVALID_TRANSACTION_STATE', text))) this.#tx = undefined;
  }

  /** @internal Whether the application has neither settled the job nor passed it to a transaction. */
  get unfinished(): boolean {
    return !this.settled && !this.lost && !this.#tx && this.#failure === undefined;
  }

  /** @internal Nacks the job when its loop moves on, unless it has an outcome. */
  leave(done: Done, reason: string): void {
    this.settle(Settlement.nack, done, 0, this.#failure ?? reason);
  }

  /** @internal Does nothing to a message that has an outcome. */
  settle(outcome: number, done: Done, delayMs = 0, reason = ''): void {
    if (this.settled) return;
    if (this.#tx && outcome !== Settlement.extend) {
      this.#passed = true;
      return;
    }
    if (this.#failure !== undefined && outcome === Settlement.ack) {
      outcome = Settlement.nack;
      reason = this.#failure;
    }
    const what = { attempt: this.attempt, outcome, delayMs, reason: cut(reason) };
    const { settler } = this.#source;
    if (this.#loss !== undefined) setImmediate(done, new PulseError('LEASE_LOST', this.#loss));
    else if (outcome === Settlement.extend)
      settler.add(this.record.offset, what, this.confirming(delayMs, done));
    else settler.add(this.record.offset, what, done, outcome === Settlement.ack);
    this.settled = outcome !== Settlement.extend;
    if (!this.settled) return;
    this.#outcome = outcome;
    this.#source.forget(this);
  }

  /** Returns a callback for an extension, which also notes the lease's new end. */
  private confirming(ms: number, done: Done): Done {
    return (error) => {
      if (!error) this.#confirmedEnd = performance.now() + ms;
      done(error);
    };
  }

  /** @internal Returns whether the last confirmed lease has ended. A transaction's ack needs none. */
  hasExpired(now: number): boolean {
    return now >= this.#confirmedEnd && !this.#holding;
  }

  /** @internal When the lease ends, unless it is extended again. */
  get leaseEnd(): number {
    return this.extendAt + this.leaseMs / 2;
  }

  /** @internal Extends the lease on the application's behalf. */
  keep(ms = this.leaseMs): void {
    const again = performance.now() + ms - this.leaseMs / 2;
    this.extendAt = Infinity;
    const done: Done = (error) => {
      this.extendAt = again;
      if (error?.code === 'LEASE_LOST' && !this.#holding) this.lose(error.message);
    };
    this.settle(Settlement.extend, done, ms);
  }

  /** @internal Reclaims the lease after a reconnect. A hung job gets only the rest of its last one. */
  reclaim(handleTimeout: number): void {
    const now = performance.now();
    const left = Math.min(Math.max(Math.ceil(this.leaseEnd - now), 100), this.leaseMs);
    this.keep(this.begun && now - this.begun > handleTimeout ? left : this.leaseMs);
  }

  /** @internal Reserves the job for a transaction. Returns false if it already has the job. */
  reserve(tx: Reserver): boolean {
    if (this.#tx === tx) return false;
    if (this.#tx) throw new TypeError(reserved);
    if (this.settled) throw new TypeError(alreadySettled);
    this.#tx = tx;
    return true;
  }

  /** @internal */
  get settler(): Settler {
    return this.#source.settler;
  }

  /** @internal Notes that its transaction is sending the ack. */
  hold(): void {
    this.#holding = true;
  }

  /** @internal Settles the job after a commit. After any other outcome it is unsettled again. */
  transactionEnded(error: PulseError | undefined): void {
    this.#tx = undefined;
    if (error) {
      this.#holding = false;
      this.#failure = error.message;
      if (this.#passed) this.settle(Settlement.nack, ignore, 0, error.message);
    } else {
      this.settled = true;
      this.#outcome = Settlement.ack;
      this.#confirmation = Promise.resolve();
      this.#source.forget(this);
    }
  }

  /** @internal */
  lose(cause: string): void {
    const running = this.begun !== undefined && !this.settled && !this.lost;
    this.lost = true;
    this.#loss ??= cause;
    this.#source.forget(this);
    if (running) this.#source.warnOfLoss(this, cause);
    this.#canceled?.abort();
  }
}

/** A job that is leased to a worker. */

import { PulseError } from '../errors.js';
import type { LeasedRange } from '../protocol/leased.js';
import { Settlement } from '../protocol/settle.js';
import type { ConsumerRecord } from '../records/record.js';
import { decode, type Serializer } from '../serializer.js';
import { warn } from '../thrown.js';
import { ignore, optional } from '../waiting.js';
import { cut } from './reason.js';
import type { Done, Settler } from './settler.js';

const day = 86_400_000;
const alreadySettled =
  'the message was already settled; a job is also acked when its handler returns or its loop continues';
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
 * wait for the broker's confirmation. A failure rejects the promise and causes a process warning.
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
  #holding = false; // the broker holds it for a transaction, so renewals are expected to fail
  #passed = false; // its loop or handler moved on while the transaction was open
  #failure: string | undefined; // why its transaction failed; turns an automatic ack into a nack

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
  }

  /** Aborts when the lease is lost, including at the timeout of a close. Stop the job then. */
  get signal(): AbortSignal {
    this.#canceled ??= new AbortController();
    if (this.lost) this.#canceled.abort();
    return this.#canceled.signal;
  }

  /** Deserializes the value, as JSON by default. It throws UNDECODABLE on failure. */
  decode<T = unknown>(serializer?: Serializer<T>): T {
    return decode(this.record, serializer);
  }

  /** Marks the job as done. */
  ack(): Promise<void> {
    return this.awaited(Settlement.ack);
  }

  /** Retries the job after `delay` milliseconds, up to 7 days. 0 uses the queue's backoff. */
  nack(delay = 0, reason = ''): Promise<void> {
    return this.awaited(Settlement.nack, Math.min(Math.max(delay, 0), 7 * day), reason);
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
    this.leaseMs = Math.min(Math.max(ms || this.leaseMs, 100), day);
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
    if (this.settled) throw new TypeError(alreadySettled);
    if (outcome !== Settlement.extend) {
      if (outcome !== Settlement.ack) this.abortTransaction();
      if (this.#tx) throw new TypeError(reserved);
      this.#failure = undefined;
    }
    const answer = new Promise<void>((resolve, reject) => {
      const done: Done = (error) => {
        if (error) {
          warn(error); // the application may not be awaiting the result
          reject(error);
        } else {
          resolve();
        }
      };
      this.settle(outcome, done, delayMs, reason);
    });
    return optional(answer);
  }

  /** @internal Takes the job back from its transaction, unless that has begun to commit. */
  abortTransaction(): void {
    const text = 'a job that the transaction had acknowledged was nacked, rejected or released';
    if (this.#tx?.veto(new PulseError('INVALID_TRANSACTION_STATE', text))) this.#tx = undefined;
  }

  /** @internal Acks the job when its loop or handler moves on. */
  ackAutomatically(done: Done): void {
    this.settle(Settlement.ack, done, 0, '', true);
  }

  /** @internal Does nothing to a message that has an outcome. */
  settle(outcome: number, done: Done, delayMs = 0, reason = '', automatic = false): void {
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
    const deferrable = automatic && outcome === Settlement.ack;
    this.#source.settler.add(this.record.offset, what, done, deferrable);
    this.settled = outcome !== Settlement.extend;
    if (this.settled) this.#source.forget(this);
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
      this.#source.forget(this);
    }
  }

  /** @internal */
  lose(cause: string): void {
    const running = this.begun !== undefined && !this.settled && !this.lost;
    this.lost = true;
    this.#source.forget(this);
    if (running) this.#source.warnOfLoss(this, cause);
    this.#canceled?.abort();
  }
}

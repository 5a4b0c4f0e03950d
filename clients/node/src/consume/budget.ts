/** Limits the bytes that a consumer has prefetched or requested. */

import { Fifo } from '../fifo.js';
import { Condition } from '../waiting.js';

const fetchesMax = 64;
/** Data in transit may overfill the buffer by half, because dropping it wastes its download. */
const overfillMax = 1.5;
/** Each response lowers the expected size by this factor, unless it is larger. */
const sizeDecay = 7 / 8;

/** Gives buffer space to fetches in the order in which they ask, and limits push credit. */
export class Budget {
  private buffered = 0;
  private fetches = 0; // each has a reservation
  private responseBytes = 1 << 20; // the recent maximum; at first, the usual limit for a batch
  private readonly room = new Condition();
  private readonly waiting = new Fifo<() => void>();

  /** `onBlocked` is called whenever `blocked` may have become true. */
  constructor(
    private readonly bufferBytes: number,
    private readonly fetchBytes: number,
    private readonly onBlocked: () => void,
  ) {
    if (bufferBytes < fetchBytes) throw new RangeError('bufferBytes must be at least fetchBytes');
  }

  /** A response has at least one batch, so it can exceed fetchBytes. */
  private get reservation(): number {
    return Math.min(Math.max(this.fetchBytes, this.responseBytes), this.bufferBytes);
  }

  private get free(): number {
    return this.bufferBytes - this.buffered - this.fetches * this.reservation;
  }

  get halfFull(): boolean {
    return this.buffered > this.bufferBytes / 2;
  }

  /** Whether a fetch or a subscription has to wait until buffered records are released. */
  get blocked(): boolean {
    return !this.fetches && (this.waiting.first !== undefined || this.room.hasWaiters);
  }

  /** Fetches may reserve only half of the buffer, or subscriptions would get no credit. */
  private fitsFetch(): boolean {
    if (this.fetches >= fetchesMax || this.free < this.reservation) return false;
    return this.fetches * this.reservation < this.bufferBytes / 2;
  }

  /** Returns whether data that has arrived can be kept. */
  fits(bytes: number): boolean {
    return !this.buffered || this.buffered + bytes <= this.bufferBytes * overfillMax;
  }

  /** Calls back once there is room for more pushes. */
  whenRoom(callback: () => void): void {
    this.room.listen(callback);
    this.dispatch();
  }

  noteResponse(bytes: number): void {
    this.responseBytes = Math.max(bytes, Math.floor(this.responseBytes * sizeDecay));
  }

  /** Waits for space and reserves it. Unless this rejects, the caller must call `endFetch`. */
  startFetch(signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      const abort = (): void => {
        this.waiting.remove(link);
        reject(signal.reason as Error);
      };
      const start = (): void => {
        signal.removeEventListener('abort', abort);
        resolve();
      };
      const link = this.waiting.push(start);
      signal.addEventListener('abort', abort);
      this.dispatch();
    });
  }

  endFetch(): void {
    this.fetches--;
    this.dispatch();
  }

  use(bytes: number): void {
    this.buffered += bytes;
  }

  release(bytes: number): void {
    this.buffered -= bytes;
    this.dispatch();
  }

  private dispatch(): void {
    // Pushes must not keep taking the space that a fetch is waiting for.
    if (this.free >= (this.waiting.first ? this.reservation : this.fetchBytes)) this.room.notify();
    while (this.waiting.first && this.fitsFetch()) {
      this.fetches++;
      this.waiting.shift()?.();
    }
    if (this.blocked) this.onBlocked();
  }
}

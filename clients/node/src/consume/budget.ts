/** Limits the bytes that a consumer has prefetched or requested. */

import { Fifo } from '../fifo.js';

const fetchesMax = 64;

/** Gives buffer space to fetches in the order in which they ask, and the remainder to pushes. */
export class Budget {
  private buffered = 0;
  private fetches = 0; // each reserves fetchBytes
  private readonly waiting = new Fifo<{ longPoll: boolean; start: () => void }>();

  constructor(
    private readonly bufferBytes: number,
    private readonly fetchBytes: number,
  ) {
    if (bufferBytes < fetchBytes) throw new RangeError('bufferBytes must be at least fetchBytes');
  }

  private get free(): number {
    return this.bufferBytes - this.buffered - this.fetches * this.fetchBytes;
  }

  /**
   * Returns whether a fetch could start now. Only long polls may reserve the whole buffer. If other
   * fetches did, pushes would be dropped, and each dropped push would cause another fetch.
   */
  fitsFetch(longPoll: boolean): boolean {
    if (this.fetches >= fetchesMax || this.free < this.fetchBytes) return false;
    return longPoll || this.fetches * this.fetchBytes < this.bufferBytes / 2;
  }

  /** Returns whether a push fits without taking the space that a fetch is waiting for. */
  fitsPush(bytes: number): boolean {
    const needed = bytes + (this.waiting.first ? this.fetchBytes : 0);
    return needed <= this.free || this.free === this.bufferBytes;
  }

  /** Waits for space and reserves it. Unless this rejects, the caller must call `endFetch`. */
  startFetch(longPoll: boolean, signal: AbortSignal): Promise<void> {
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
      const link = this.waiting.push({ longPoll, start });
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
    while (this.waiting.first && this.fitsFetch(this.waiting.first.longPoll)) {
      this.fetches++;
      this.waiting.shift()?.start();
    }
  }
}

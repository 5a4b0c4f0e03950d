/** Spreads a producer's unfilled batches over turns of the event loop. */

import { Fifo } from '../fifo.js';
import { nextTurn } from '../waiting.js';

/** Sending this many batches takes about as long as a turn should (see turnMax). */
const batchesPerTurn = 16;

/**
 * The application can't add messages while the producer is sending. If every turn sent all batches,
 * a busy producer would spend its time on one request per message. An event loop that has nothing
 * else to do starts the next turn immediately.
 */
export class Turns {
  private readonly waiting = new Fifo<() => void>(); // at most one per partition
  private running = false;

  /** Calls back in a later turn, in the order of the calls. */
  enqueue(callback: () => void): void {
    this.waiting.push(callback);
    if (!this.running) void this.run();
  }

  private async run(): Promise<void> {
    this.running = true;
    while (this.waiting.first) {
      await nextTurn();
      for (let i = 0; i < batchesPerTurn; i++) this.waiting.shift()?.();
    }
    this.running = false;
  }
}

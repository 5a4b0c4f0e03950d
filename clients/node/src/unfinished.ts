/** The error for a message that the application should have acked. */

import { PulseError } from './errors.js';
import type { TopicPartition } from './records/record.js';
import { Backoff, ignore, Latch } from './waiting.js';

/** Why a message had to be acked, and how to fix the program. */
export const advice = {
  read: [
    'before the next read',
    'Add consumer.ack(record) after you process or skip it, or use consumer.handle(). To ack later, as with streams or concurrent work, set commitInterval to false',
  ],
  overdue: [
    'within pollInterval',
    'Add consumer.ack(record) after you process or skip it, or use consumer.handle()',
  ],
  handler: ['before a handler was started', 'Add consumer.ack(records) after your work'],
  commit: [
    'before the commit of a later message',
    'Add consumer.ack(records) for the earlier messages, or use consumer.handleBatches()',
  ],
  left: ['before its loop exited', 'Add consumer.ack(record) before you exit the loop'],
  rewind: [
    'before its partition moved back',
    'Discard the messages that you got before a seek, an abort or an UNFINISHED error',
  ],
  transaction: [
    'before a transaction that acks a later message',
    'Add tx.ack(record, consumer) for each message',
  ],
  job: [
    'before the next read',
    'Add job.ack() after your work, or use worker.handle() or worker.writeTo(). To ack later, use worker.messages({ autoAck: false })',
  ],
} as const;

export function unfinishedError(
  { topic, partition }: TopicPartition,
  offset: bigint,
  [when, fix]: readonly [string, string],
): PulseError {
  return new PulseError(
    'UNFINISHED',
    `${topic}/${partition} offset ${String(offset)} was not acked ${when}, and will be redelivered. ${fix}`,
  );
}

/** Slows down a loop that catches UNFINISHED and reads again without ever acking. */
export class UnfinishedStreak {
  private count = 0; // the errors since a message was last finished
  private waitMs = 0; // what is left of the backoff
  private readonly backoff = new Backoff();
  private readonly closed = new Latch();

  /** Whether the next read has to call `wait` first. */
  get delaysRead(): boolean {
    return this.waitMs > 0;
  }

  add(): void {
    if (++this.count > 1) this.waitMs = this.backoff.next();
  }

  reset(): void {
    this.count = this.waitMs = 0;
    this.backoff.reset();
  }

  /** Ends early, without throwing, when the signal aborts or the consumer closes. */
  async wait(signal: AbortSignal | undefined): Promise<void> {
    const { closed, waitMs } = this;
    const began = performance.now();
    await closed.within(waitMs, () => closed.isSet, signal).catch(ignore);
    this.waitMs -= performance.now() - began;
  }

  close(): void {
    this.closed.set();
  }
}

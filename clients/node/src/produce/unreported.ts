/** Counts the failed sends whose errors the application has not received. */

import { setImmediate } from 'node:timers/promises';

import { type PulseError, SendsFailedError } from '../errors.js';

/** The failures that have one topic and code. A tally that has reached 0 is never used again. */
interface Tally {
  readonly topic: string;
  readonly first: PulseError;
  readonly total: Tally | undefined; // the client's, which includes this one
  count: number;
}

/** A producer has nothing left to report once its client has reported the total. */
const remaining = (tally: Tally): number => (tally.total?.count === 0 ? 0 : tally.count);

function subtract(tally: Tally, most: number): number {
  const count = Math.min(most, remaining(tally));
  tally.count -= count;
  if (tally.total) tally.total.count -= count;
  return count;
}

/**
 * The unreported failures of a producer, or of all producers of a client. Each failure is reported
 * once, by whichever is asked first. It keeps at most one error for each topic and code.
 */
export class Unreported {
  private readonly tallies = new Map<string, Tally>(); // oldest first

  constructor(private readonly client?: Unreported) {}

  /** Adds failed messages. Returns a function to call for each one whose error is received. */
  add(topic: string, error: PulseError, count: number): () => void {
    const tally = this.tallyFor(topic, error);
    tally.count += count;
    if (tally.total) tally.total.count += count;
    return () => {
      subtract(tally, 1);
    };
  }

  private tallyFor(topic: string, first: PulseError): Tally {
    const key = `${first.code} ${topic}`;
    const known = this.tallies.get(key);
    if (known && remaining(known)) return known;
    const tally = { topic, first, total: this.client?.tallyFor(topic, first), count: 0 };
    this.tallies.delete(key);
    this.tallies.set(key, tally);
    return tally;
  }

  /** Throws if there are failures, and forgets them. */
  async report(): Promise<void> {
    if (!this.tallies.size) return;
    await setImmediate(); // a send that is yielding to the event loop has yet to ask for its result
    const tallies = [...this.tallies.values()].filter(remaining);
    this.tallies.clear();
    const count = tallies.reduce((sum, tally) => sum + subtract(tally, Infinity), 0);
    if (tallies[0]) throw new SendsFailedError(count, tallies[0].topic, tallies[0].first);
  }
}

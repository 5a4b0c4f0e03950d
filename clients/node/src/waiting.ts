/** Waiting, and trying again. */

import { setImmediate, setTimeout } from 'node:timers/promises';

import { PulseError } from './errors.js';
import { Fifo } from './fifo.js';

export const ignore = (): undefined => undefined;

/** A loop that never has to wait lets the event loop run after so many milliseconds. */
export const turnMax = 2;

let turn: Promise<void> | undefined;

/** Waits for the next turn of the event loop. Callers resume together, so they can share a write. */
export const nextTurn = (): Promise<void> =>
  (turn ??= setImmediate().then(() => (turn = undefined)));

/** Marks a promise as one that nobody has to look at. */
export function optional<T>(promise: Promise<T>): Promise<T> {
  promise.catch(ignore);
  return promise;
}

const abortCallbacks = new WeakMap<AbortSignal, { all: Set<() => void>; listener: () => void }>();

/**
 * Calls back when a signal aborts, and returns a function that cancels this. Callbacks share one
 * listener, because adding a listener scans all of the signal's others.
 */
export function onAbort(signal: AbortSignal, callback: () => void): () => void {
  let shared = abortCallbacks.get(signal);
  if (!shared) {
    const all = new Set<() => void>();
    const listener = (): void => {
      for (const each of all) each();
    };
    abortCallbacks.set(signal, (shared = { all, listener }));
  }
  const { all, listener } = shared;
  if (!all.size) signal.addEventListener('abort', listener);
  all.add(callback);
  return () => {
    if (all.delete(callback) && !all.size) signal.removeEventListener('abort', listener);
  };
}

/** Waits for a promise, or throws the reason of a signal. */
export function race<T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (!signal) return promise;
  return new Promise((resolve, reject) => {
    const abort = (): void => {
      reject(signal.reason as Error);
    };
    if (signal.aborted) abort();
    void promise.then(resolve, reject).then(onAbort(signal, abort));
  });
}

/** Runs work with a signal that aborts after a time, or with another one. */
export async function limited<T>(
  ms: number,
  work: (signal: AbortSignal) => Promise<T>,
  outer?: AbortSignal,
): Promise<T> {
  const limit = new AbortController();
  const timer = globalThis.setTimeout(
    () => {
      limit.abort(new PulseError('UNREACHABLE', `no response within ${Math.round(ms)} ms`));
    },
    Math.min(Math.max(ms, 0), 2 ** 31 - 1),
  );
  try {
    return await race(work(limit.signal), outer);
  } finally {
    clearTimeout(timer);
    if (outer?.aborted) limit.abort(outer.reason);
  }
}

/** Wakes those who wait for a state to change. */
export class Condition {
  private readonly waiting = new Fifo<() => void>();

  get hasWaiters(): boolean {
    return this.waiting.first !== undefined;
  }

  /** Wakes all waiters, or the given number of those that have waited longest. */
  notify(count = Infinity): void {
    for (let wake; count > 0 && (wake = this.waiting.shift()); count--) wake();
  }

  /** Calls back at the next notification. Returns a function that cancels this. */
  listen(callback: () => void): () => void {
    const link = this.waiting.push(callback);
    return () => {
      this.waiting.remove(link);
    };
  }

  wait(signal?: AbortSignal): Promise<void> {
    if (!signal) return new Promise((resolve) => this.waiting.push(resolve));
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      const stopListening = this.listen(() => {
        stopWatching();
        resolve();
      });
      const stopWatching = onAbort(signal, () => {
        stopListening();
        stopWatching();
        reject(signal.reason as Error);
      });
    });
  }

  async until(holds: () => boolean, signal?: AbortSignal): Promise<void> {
    while (!holds()) await this.wait(signal);
  }

  /** The same, but no longer than that. */
  async within(ms: number, holds: () => boolean, outer?: AbortSignal): Promise<void> {
    await limited(ms, (signal) => this.until(holds, signal).catch(ignore), outer);
  }
}

/** A one-time event. */
export class Latch extends Condition {
  isSet = false;

  set(): void {
    this.isSet = true;
    this.notify();
  }
}

/** The backoff after one of these errors ends when its latch is set. */
export const wakeups = new WeakMap<PulseError, Latch>();

/** Counts failures in a row. The wait doubles from least to most, and half of it is chance. */
export class Backoff {
  private failures = 0;

  constructor(
    private readonly least = 20,
    private readonly most = 1000,
  ) {}

  reset(): void {
    this.failures = 0;
  }

  get atLongest(): boolean {
    return this.least * 2 ** this.failures >= this.most;
  }

  next(): number {
    return (Math.min(this.least * 2 ** this.failures++, this.most) * (1 + Math.random())) / 2;
  }

  /** Ends early, without throwing, when the signal aborts. */
  async wait(cause?: PulseError, signal?: AbortSignal): Promise<void> {
    if (cause?.redirected) return;
    const ms = Math.max(this.next(), cause?.details?.waitMs ?? 0);
    const wakeup = cause && wakeups.get(cause);
    if (wakeup) await wakeup.within(ms, () => wakeup.isSet, signal).catch(ignore);
    else await setTimeout(ms, undefined, { signal }).catch(ignore);
  }
}

/** Repeats an attempt only if it failed at a leader that has been replaced. */
export async function followRedirects<T>(attempt: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await attempt();
    } catch (e) {
      if (!(e instanceof PulseError && e.redirected)) throw e;
    }
  }
}

/** Repeats an attempt while that may help. When the time is over it throws the last cause. */
export function retry<T>(
  attempt: () => Promise<T>,
  ms: number,
  outer?: AbortSignal,
  retries: (e: PulseError, backoff: Backoff) => boolean = (e) => e.retriable,
  backoff = new Backoff(),
): Promise<T> {
  const repeat = async (signal: AbortSignal): Promise<T> => {
    let cause: PulseError | undefined;
    while (!signal.aborted) {
      try {
        return await race(attempt(), signal);
      } catch (e) {
        if (e === signal.reason) break;
        if (!(e instanceof PulseError) || !retries(e, backoff)) throw e;
        cause = e;
      }
      await backoff.wait(cause, signal);
    }
    throw cause ?? PulseError.from(signal.reason);
  };
  return limited(ms, repeat, outer);
}

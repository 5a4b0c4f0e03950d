/** Waiting, and trying again. */

import { setTimeout } from 'node:timers/promises';

import { PulseError } from './errors.js';

export const ignore = (): undefined => undefined;

/** A loop that never has to wait lets the event loop run after so many milliseconds. */
export const turnMax = 2;

/** Marks a promise as one that nobody has to look at. */
export function optional<T>(promise: Promise<T>): Promise<T> {
  promise.catch(ignore);
  return promise;
}

/** Waits for a promise, or throws the reason of a signal. */
export function race<T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (!signal) return promise;
  return new Promise((resolve, reject) => {
    const abort = (): void => {
      reject(signal.reason as Error);
    };
    if (signal.aborted) abort();
    signal.addEventListener('abort', abort);
    void promise.then(resolve, reject).then(() => {
      signal.removeEventListener('abort', abort);
    });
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
  readonly waiting = new Set<() => void>();

  notify(): void {
    if (this.waiting.size) for (const wake of this.waiting) wake();
  }

  async wait(signal?: AbortSignal): Promise<void> {
    let wake: () => void = ignore;
    try {
      await race(new Promise<void>((resolve) => this.waiting.add((wake = resolve))), signal);
    } finally {
      this.waiting.delete(wake);
    }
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
export function retry<T>(attempt: () => Promise<T>, ms: number, outer?: AbortSignal): Promise<T> {
  const repeat = async (signal: AbortSignal): Promise<T> => {
    const backoff = new Backoff();
    let cause: PulseError | undefined;
    while (!signal.aborted) {
      try {
        return await race(attempt(), signal);
      } catch (e) {
        if (e === signal.reason) break;
        if (!(e instanceof PulseError) || !e.retriable) throw e;
        cause = e;
      }
      await backoff.wait(cause, signal);
    }
    throw cause ?? PulseError.from(signal.reason);
  };
  return limited(ms, repeat, outer);
}

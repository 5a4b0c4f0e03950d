/**
 * Loops that end when the stream that they feed fails.
 *
 * `pipeline()` waits for an iterable's pending read, which can take forever on an idle topic. It
 * tells only a source function of a failure, through a signal. So consumers and their loops are
 * also source functions.
 */

import type { Abortable } from './options.js';

/** Starts a loop that also ends when a signal aborts. */
export const iterateUntil = Symbol('iterateUntil');

/** A consumer that `pipeline()` can call as a source function. */
export abstract class Pipeable<T> {
  protected constructor() {
    const source = (options?: Abortable): AsyncIterable<T> => self[iterateUntil](options?.signal);
    const self = Object.setPrototypeOf(source, new.target.prototype) as this;
    return self;
  }

  /** @internal */
  abstract [iterateUntil](signal: AbortSignal | undefined): AsyncIterable<T>;
}

/** Starts a loop whose pending read ends on `return`, on `throw`, or when its pipeline fails. */
export function pipeableLoop<T>(
  start: (signal: AbortSignal) => AsyncGenerator<T, void>,
  signal: AbortSignal | undefined,
): AsyncGenerator<T, void> {
  const ended = new AbortController();
  const end = (): void => {
    ended.abort();
  };
  const inner = start(signal ? AbortSignal.any([signal, ended.signal]) : ended.signal);
  const source = (options?: Abortable): AsyncGenerator<T, void> => {
    options?.signal?.addEventListener('abort', end, { once: true });
    return loop;
  };
  const loop: AsyncGenerator<T, void> = Object.assign(source, {
    next: () => inner.next(),
    return: () => {
      end();
      return inner.return();
    },
    throw: (error: unknown) => {
      end();
      return inner.throw(error);
    },
    [Symbol.asyncIterator]: () => loop,
    [Symbol.asyncDispose]: async () => {
      await loop.return();
    },
  });
  return loop;
}

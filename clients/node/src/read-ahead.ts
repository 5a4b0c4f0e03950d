/** Detects code that asks for a message before the previous one has been processed. */

import { Downstream } from './downstream.js';

/** Matches the stack frames of `Readable.from` and `pipeline`, which both buffer messages. */
const streamFrame = /node:internal\/streams\/(from|pipeline)/;

export const readAheadCode = 'PULSEMQ_READ_AHEAD';

export type Loop<T> = AsyncGenerator<T, void>;
export type Read<T> = () => Promise<IteratorResult<T, void>>;

/**
 * Guards loops in which asking for a message finishes the previous one. It waits for a pipe, warns
 * about a reader that it can't observe, and throws only if a message is certainly unprocessed.
 */
export class ReadAhead {
  private pending = false;
  private warned = false;

  constructor(private readonly consequence: string) {}

  watch<T>(loop: Loop<T>, isSettled?: (message: T) => boolean): Loop<T> {
    const advance = loop.next.bind(loop);
    const read: Read<T> = () => {
      if (this.pending) return Promise.reject(readAheadError(this.consequence));
      this.pending = true;
      const step = advance();
      step.then(this.finished, this.finished);
      return step;
    };
    const downstream = new Downstream();
    let last: T | undefined;
    return routeReads(loop, read, async () => {
      try {
        if (last) {
          const outcome = await downstream.outcome();
          if (outcome === 'failed') return await loop.return();
          if (outcome === 'unknown' && !isSettled?.(last)) this.warn();
        }
        const step = await read();
        if (!step.done) downstream.follow((last = step.value));
        return step;
      } catch (e) {
        await loop.return(); // pipeline doesn't close an iterator that has thrown
        throw e;
      }
    });
  }

  private readonly finished = (): void => {
    this.pending = false;
  };

  private warn(): void {
    if (this.warned) return;
    this.warned = true;
    process.emitWarning(`if this stream reads ahead, ${this.consequence}`, { code: readAheadCode });
  }
}

/** Replaces a loop's `next` with one of two functions, depending on who calls it first. */
export function routeReads<T>(loop: Loop<T>, forLoop: Read<T>, forStream: Read<T>): Loop<T> {
  let read: Read<T> | undefined;
  loop.next = function next() {
    read ??= isCalledByStream(next) ? forStream : forLoop;
    return read();
  };
  return loop;
}

/** Nothing but the stack distinguishes a stream from a `for await` loop. */
function isCalledByStream(callee: () => unknown): boolean {
  const trace = { stack: '' };
  Error.captureStackTrace(trace, callee);
  const caller = /^\s+at .*/m.exec(trace.stack)?.[0] ?? '';
  return streamFrame.test(caller);
}

/** Returns the error for a call that would have acked or committed unprocessed messages. */
export function readAheadError(consequence: string): TypeError {
  const error = new TypeError(`a stream or concurrent loop is reading ahead, so ${consequence}`);
  return Object.assign(error, { code: readAheadCode });
}

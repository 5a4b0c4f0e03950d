/** Detects code that asks for a message before the previous one has been processed. */

import { Downstream } from './downstream.js';

/** Matches the stack frames of `Readable.from` and `pipeline`, which both buffer messages. */
const streamFrame = /node:internal\/streams\/(from|pipeline)/;

/** Counts the pending reads that depend on each other's messages having been processed. */
export interface Reads {
  pending: number;
}

/** A stream whose reader may still be working on the last message. */
export interface Unfinished<T> {
  last: T;
  downstream: Downstream;
}

/**
 * Makes a Node stream's read wait until the previous message has been processed. It calls
 * `onReadAhead` if that can't be observed, or if another read is pending. If `onReadAhead` throws,
 * the read rejects and the loop doesn't advance.
 */
export function watchReadAhead<T>(
  loop: AsyncGenerator<T, void>,
  onReadAhead: (stream?: Unfinished<T>) => void,
  reads: Reads = { pending: 0 },
): AsyncGenerator<T, void> {
  const advance = loop.next.bind(loop);
  const finished = (): void => {
    reads.pending--;
  };
  let streamed: boolean | undefined;
  const read = (): Promise<IteratorResult<T, void>> => {
    reads.pending++;
    const step = advance();
    step.then(finished, finished);
    return step;
  };
  const readAhead = async (): Promise<IteratorResult<T, void>> => {
    onReadAhead();
    return read();
  };
  const downstream = new Downstream();
  let last: T | undefined;
  const readForStream = async (): Promise<IteratorResult<T, void>> => {
    try {
      if (last) {
        const outcome = await downstream.outcome();
        if (outcome === 'failed') return await loop.return();
        if (outcome === 'unknown') onReadAhead({ last, downstream });
      }
      const step = await (reads.pending ? readAhead() : read());
      if (!step.done) downstream.follow((last = step.value));
      return step;
    } catch (e) {
      await loop.return(); // pipeline doesn't close an iterator that has thrown
      throw e;
    }
  };
  loop.next = function next() {
    streamed ??= isCalledByStream(next);
    if (streamed) return readForStream();
    return reads.pending ? readAhead() : read();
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

/** Returns the error for a read that would have acked or committed unprocessed messages. */
export function readAheadError(consequence: string): TypeError {
  const error = new TypeError(`a stream or concurrent loop is reading ahead, so ${consequence}`);
  return Object.assign(error, { code: 'PULSEMQ_READ_AHEAD' });
}

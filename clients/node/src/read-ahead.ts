/** Detects code that asks for a message before the previous one has been processed. */

/** Matches the stack frames of `Readable.from` and `pipeline`, which both buffer messages. */
const streamFrame = /node:internal\/streams\/(from|pipeline)/;

/** Counts the pending reads that depend on each other's messages having been processed. */
export interface Reads {
  pending: number;
}

/**
 * Calls `onReadAhead` before a loop advances for a Node stream, or while another read is pending.
 * If that throws, the read rejects and the loop stays where it is.
 */
export function watchReadAhead<T>(
  loop: AsyncGenerator<T, void>,
  onReadAhead: () => void,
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
  loop.next = function next() {
    streamed ??= isCalledByStream(next);
    return streamed || reads.pending ? readAhead() : read();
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

/** The pending result of a send. */

import { PulseError } from '../errors.js';
import type { Result } from '../records/record.js';
import { race } from '../waiting.js';
import type { Unreported } from './unreported.js';

/** JSON has no bigint, so the offset is written as a string. */
function toJSON(this: Result): object {
  return { ...this, offset: this.offset?.toString() ?? null };
}

const serializable = (result: Result): Result =>
  Object.defineProperty(result, 'toJSON', { value: toJSON });

export function warnOfFailedSend(topic: string, error: PulseError): void {
  process.emitWarning(`a send to topic "${topic}" failed: ${error.message}`, {
    code: 'PULSEMQ_SEND_FAILED',
  });
}

/** Takes a message's result, and reports its failure in place of a flush or close. */
interface Claimant {
  end(error: PulseError | undefined): void;
  /** Returns a promise that tracks whether the application receives the error. */
  watch<T>(start: () => Promise<T>): Promise<T>;
}

/** The messages of a batch from `from` up to `to`, with the result of the first one. */
interface Part {
  from: number;
  to: number;
  first: Result | PulseError;
  /** Notes that the application has received a message's error. */
  receive?: (index: number) => void;
}

/** Passes a message's result on. */
function tell(claimant: Claimant, index: number, { first, receive }: Part): void {
  receive?.(index);
  claimant.end(first instanceof PulseError ? first : undefined);
}

/** The result of one batch. Its messages share it, because a promise each would be too slow. */
export class Outcome {
  /** By index: the offset of the first record with its id. */
  readonly duplicates = new Map<number, bigint>();
  private readonly parts: Part[] = []; // there are several if the batch was split
  private claimants: (Claimant | undefined)[] | undefined; // by index, until they have a result
  private changed: Promise<void> | undefined;
  private wake: (() => void) | undefined;

  set(from: number, count: number, first: Result): void {
    this.add({ from, to: from + count, first });
  }

  /** Fails messages. Each one counts as unreported until the application receives its error. */
  fail(
    from: number,
    count: number,
    error: PulseError,
    topic: string,
    unreported: Unreported,
  ): void {
    const received = new Set<number>();
    const countAsReported = unreported.add(topic, error, count);
    const receive = (index: number): void => {
      if (!received.has(index)) countAsReported();
      received.add(index);
    };
    this.add({ from, to: from + count, first: error, receive });
    // A process that runs for a long time may never flush or close.
    setImmediate(() => {
      if (received.size < count) warnOfFailedSend(topic, error);
    });
  }

  private add(part: Part): void {
    this.parts.push(part);
    this.changed = undefined;
    this.wake?.();
    const { claimants } = this;
    if (!claimants) return;
    for (let index = part.from; index < part.to; index++) {
      const claimant = claimants[index];
      if (!claimant) continue;
      claimants[index] = undefined;
      tell(claimant, index, part);
    }
  }

  /** @internal */
  claim(index: number, claimant: Claimant): void {
    const part = this.parts.find(({ from, to }) => index >= from && index < to);
    if (part) tell(claimant, index, part);
    else (this.claimants ??= [])[index] = claimant;
  }

  /** Waits for a result. The application receives it if `awaited` is set, until the signal aborts. */
  async get(index: number, awaited: boolean, signal?: AbortSignal): Promise<Result> {
    for (;;) {
      for (const { from, to, first, receive } of this.parts) {
        if (index < from || index >= to) continue;
        if (first instanceof PulseError) {
          if (awaited && !signal?.aborted) receive?.(index);
          throw first;
        }
        const offset = this.duplicates.get(index);
        if (offset !== undefined) return serializable({ ...first, offset, duplicate: true });
        const own = first.offset === null ? null : first.offset + BigInt(index - from);
        return serializable({ ...first, offset: own });
      }
      await (this.changed ??= new Promise((resolve) => (this.wake = resolve)));
    }
  }
}

/** A message that a producer has accepted. It is sent whether or not you await its result. */
export class Delivery {
  private claimant: Claimant | undefined;

  constructor(
    private readonly outcome: Outcome,
    private readonly index: number,
  ) {}

  /** Waits until the message is stored. A flush or close doesn't repeat an error from this call. */
  result(): Promise<Result> {
    const result = (): Promise<Result> => this.outcome.get(this.index, true);
    return this.claimant?.watch(result) ?? result();
  }

  /** @internal */
  claim(claimant: Claimant): void {
    this.claimant = claimant;
    this.outcome.claim(this.index, claimant);
  }

  /** @internal Like `result`, but a failure after the signal has aborted stays unreported. */
  resultUntil(signal: AbortSignal | undefined): Promise<Result> {
    return race(this.outcome.get(this.index, true, signal), signal);
  }

  /** @internal Returns the result without counting it as reported to the application. */
  observe(): Promise<Result> {
    return this.outcome.get(this.index, false);
  }
}

/** The pending result of a send. */

import { PulseError } from '../errors.js';
import type { Result } from '../records/record.js';

/** JSON has no bigint, so the offset is written as a string. */
function toJSON(this: Result): object {
  return { ...this, offset: this.offset?.toString() ?? null };
}

const serializable = (result: Result): Result =>
  Object.defineProperty(result, 'toJSON', { value: toJSON });

/** The result of one batch. Its messages share it, because a promise each would be too slow. */
export class Outcome {
  /** By index: the offset of the first record with its id. */
  readonly duplicates = new Map<number, bigint>();
  /** How many results the application has asked for. */
  awaited = 0;
  // There are several when the batch was split; first is the result of the record at from.
  private readonly parts: { from: number; to: number; first: Result | PulseError }[] = [];
  private changed: Promise<void> | undefined;
  private wake: (() => void) | undefined;

  set(from: number, count: number, first: Result | PulseError): void {
    this.parts.push({ from, to: from + count, first });
    this.changed = undefined;
    this.wake?.();
  }

  /** Reports a failure, unless the application has asked for the first `count` results. */
  warnUnlessAwaited(count: number, topic: string, error: PulseError): void {
    setImmediate(() => {
      if (this.awaited >= count) return;
      process.emitWarning(`a send to topic "${topic}" failed: ${error.message}`, {
        code: 'PULSEMQ_SEND_FAILED',
      });
    });
  }

  async get(index: number): Promise<Result> {
    for (;;) {
      for (const { from, to, first } of this.parts) {
        if (index < from || index >= to) continue;
        if (first instanceof PulseError) throw first;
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
  constructor(
    private readonly outcome: Outcome,
    private readonly index: number,
  ) {}

  result(): Promise<Result> {
    this.outcome.awaited++;
    return this.observe();
  }

  /** @internal Returns the result without counting it as reported to the application. */
  observe(): Promise<Result> {
    return this.outcome.get(this.index);
  }
}

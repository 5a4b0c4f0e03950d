/** What can go wrong, beside a wrong argument or an AbortSignal. */

import type { Failure } from './protocol/shared.js';
import { codes } from './protocol/tables.js';

/** A broker's code, or one of the client's own. */
export type Code =
  | keyof typeof codes
  | 'UNKNOWN' // a code of a newer broker
  | 'UNREACHABLE'
  | 'DISCONNECTED' // before the answer came: the request may have been carried out
  | 'DELIVERY_TIMEOUT'
  | 'BUFFER_FULL'
  | 'CLOSED'
  | 'UNREADABLE'; // records that fail their checksum or cannot be unpacked

const names = new Map<number, Code>();
const retriable = new Set(['UNREACHABLE', 'DISCONNECTED', 'DELIVERY_TIMEOUT', 'BUFFER_FULL']);
for (const [name, code] of Object.entries(codes)) {
  names.set(code.number, name as Code);
  if (code.retriable) retriable.add(name);
}

/** The root of all errors here. Branch on its code. */
export class PulseError extends Error {
  override name = 'PulseError';
  /** The same call may succeed later. */
  readonly retriable: boolean;
  /** What came with a broker's refusal. */
  details: Failure | undefined;
  /** The refusal has named a new leader, which the next call goes to. */
  redirected = false;

  constructor(
    readonly code: Code,
    text: string,
    cause?: unknown,
  ) {
    super(`${code}: ${text}`, cause === undefined ? {} : { cause });
    this.retriable = retriable.has(code);
  }

  /** @internal */
  static refused(details: Failure): PulseError {
    const error = new PulseError(names.get(details.code) ?? 'UNKNOWN', details.text);
    error.details = details;
    return error;
  }

  /** @internal Throws the error that an item of an answer has. */
  static check<T extends { error: Failure }>(item: T | undefined, ...harmless: Code[]): T {
    if (!item) throw new PulseError('INTERNAL', 'the answer lacks an item');
    const error = item.error.code ? PulseError.refused(item.error) : undefined;
    if (error && !harmless.includes(error.code)) throw error;
    return item;
  }

  /** @internal Makes one of whatever was thrown. */
  static from(thrown: unknown, code: Code = 'INTERNAL'): PulseError {
    return thrown instanceof PulseError ? thrown : new PulseError(code, String(thrown), thrown);
  }
}

/** Something is to be told about one partition. A loop that has thrown it may begin anew. */
export class PartitionError extends PulseError {
  override name = 'PartitionError';
  readonly topic: string;
  readonly partition: number;

  constructor(
    place: { topic: string; partition: number },
    /** Where reading goes on, unless it has stopped. */
    readonly offset: bigint,
    /** The partition is read no more until seek is called. */
    readonly stopped: boolean,
    cause: PulseError,
  ) {
    super(cause.code, '', cause);
    this.topic = place.topic;
    this.partition = place.partition;
    const fate = stopped ? 'it is read no more' : `it goes on at ${String(offset)}`;
    this.message = `topic "${place.topic}" partition ${place.partition}: ${cause.message}; ${fate}`;
  }
}

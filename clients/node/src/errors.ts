/** Errors other than invalid arguments and aborted signals. */

import type { Failure } from './protocol/shared.js';
import { codes, temporaryCodes } from './protocol/tables.js';
import { messageOf, textOf } from './thrown.js';

/** An error code from a broker or from the client itself. */
export type Code =
  | keyof typeof codes
  | 'UNKNOWN' // a code from a newer broker
  | 'UNREACHABLE'
  | 'DISCONNECTED' // the connection was lost; the request may have taken effect
  | 'DELIVERY_TIMEOUT' // the message may have been stored
  | 'BUFFER_FULL'
  | 'SENDS_FAILED' // see SendsFailedError
  | 'CLOSED'
  | 'UNFINISHED' // a message was not acked in time, and will be redelivered
  | 'PLAINTEXT_TOKEN' // a token would be sent unencrypted to another host
  | 'OUTCOME_UNKNOWN' // a transaction may or may not have committed
  | 'NO_REPLY' // a request timed out
  | 'REPLY_ERROR' // the responder failed
  | 'UNDECODABLE' // a serializer rejected a message
  | 'UNREADABLE'; // messages that fail their checksum or cannot be decompressed

const names = new Map<number, Code>();
const retriable = new Set(['UNREACHABLE', 'DISCONNECTED', 'DELIVERY_TIMEOUT', 'BUFFER_FULL']);
for (const [name, code] of Object.entries(codes)) {
  names.set(code.number, name as Code);
  if (code.retriable) retriable.add(name);
}

/** The base class of this package's errors. Use `code` to distinguish them. */
export class PulseError extends Error {
  override name = 'PulseError';
  /** Whether the same call may succeed later. */
  readonly retriable: boolean;
  /** The details of a broker's error response. */
  details: Failure | undefined;
  /** Whether the client knows of a new leader, which the next call will use. */
  redirected = false;
  /**
   * Whether a job's outcome may have been stored although the code is `LEASE_LOST`, because it was
   * resent after a connection loss or a leader change.
   */
  maybeSettled = false;
  /** @internal Whether the cause can't end, although the code is usually temporary. */
  declare permanent?: true;

  constructor(
    readonly code: Code,
    text: string,
    cause?: unknown,
  ) {
    super(`${code}: ${text}`, cause === undefined ? {} : { cause });
    this.retriable = retriable.has(code);
  }

  /** Whether the cause can end without a change to the application, like a missing permission. */
  get temporary(): boolean {
    return !this.permanent && (this.retriable || temporaryCodes.has(this.code));
  }

  /** @internal */
  static refused(details: Failure): PulseError {
    const error = new PulseError(names.get(details.code) ?? 'UNKNOWN', details.text);
    error.details = details;
    return error;
  }

  /** @internal Throws the error that an item of an answer has. */
  static check<T extends { error: Failure }>(item: T | undefined, ...harmless: Code[]): T {
    if (!item) throw new PulseError('INTERNAL', 'the response is missing an item');
    const error = item.error.code ? PulseError.refused(item.error) : undefined;
    if (error && !harmless.includes(error.code)) throw error;
    return item;
  }

  /** @internal Makes one of whatever was thrown. */
  static from(thrown: unknown, code: Code = 'INTERNAL'): PulseError {
    return thrown instanceof PulseError ? thrown : new PulseError(code, textOf(thrown), thrown);
  }
}

/** Reports from a flush or close that sends have failed, and that nobody has awaited them. */
export class SendsFailedError extends PulseError {
  override name = 'SendsFailedError';
  /** The first of their errors. */
  declare readonly cause: PulseError;

  constructor(
    /** The number of such messages. */
    readonly count: number,
    topic: string,
    cause: PulseError,
  ) {
    const sends = count === 1 ? '1 send' : `${count} sends`;
    super('SENDS_FAILED', `${sends} failed, first to topic "${topic}": ${cause.message}`, cause);
  }
}

/**
 * A problem with one partition. After a loop throws it, you can start a new loop.
 *
 * If `stopped` is true, what happens next depends on the cause:
 * - After a `temporary` error, the partition is retried at least every 10 seconds.
 * - If the offset is out of range or the next message is corrupt, the partition waits for `seek`.
 * - If the topic was deleted, a group continues when it is recreated.
 * - After any other error, a group consumer or worker leaves its group, and every poll throws.
 *
 * A consumer without a group waits for `seek` in the last two cases too.
 */
export class PartitionError extends PulseError {
  override name = 'PartitionError';
  readonly topic: string;
  readonly partition: number;

  constructor(
    place: { topic: string; partition: number },
    /** The offset at which reading continues, unless the partition is stopped. */
    readonly offset: bigint,
    /** Whether the partition is stopped. If the error is `temporary`, it resumes by itself. */
    readonly stopped: boolean,
    cause: PulseError,
  ) {
    super(cause.code, '', cause);
    this.topic = place.topic;
    this.partition = place.partition;
    if (cause.permanent) this.permanent = true;
    if (!stopped) this.explain(`continuing at offset ${String(offset)}`);
    else if (this.temporary) this.explain('stopped until a retry succeeds');
    else this.explain('stopped until you call seek');
  }

  /** @internal Sets the part of the message that says what happens next. */
  explain(next: string): this {
    this.message = `topic "${this.topic}" partition ${this.partition}: ${messageOf(this.cause)}; ${next}`;
    return this;
  }
}

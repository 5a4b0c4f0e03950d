/** Typed payloads: converting between values and the bytes of a message. */

import { PulseError } from './errors.js';
import { parse, stringify } from './json.js';
import { checkOptions } from './known-options.js';
import type { ConsumerRecord } from './records/record.js';

/** Converts values of one type to and from bytes. */
export interface Serializer<T> {
  serialize(value: T): Uint8Array | string;
  /** Returns the value that the bytes represent, or throws. */
  deserialize(data: Buffer): T;
}

/**
 * Returns a JSON serializer. It trusts that messages have the type T unless you pass `validate`,
 * such as a zod schema's `parse`.
 *
 * @param options.asStrings The names of fields, at any depth, whose numbers are read as strings
 * with their exact digits. Use it for amounts of money and 64-bit IDs.
 * @param options.bigints Whether an integer beyond `Number.MAX_SAFE_INTEGER` is read as a bigint.
 * Default: true. With false, it is rounded to a number.
 */
export function json<T = unknown>(
  validate = (value: unknown) => value as T,
  options: { asStrings?: readonly string[]; bigints?: boolean } = {},
): Serializer<T> {
  checkOptions.json(options);
  const { asStrings = [], bigints = true } = options;
  return {
    serialize: stringify,
    deserialize: (data) => validate(parse(data.toString(), asStrings, bigints)),
  };
}

/**
 * Deserializes a message's value, as JSON by default. It throws UNDECODABLE on failure. If that
 * exits a consumer group's loop, the message is not committed, and the next loop starts with it.
 */
export function decode<T = unknown>(record: ConsumerRecord, serializer = json<T>()): T {
  try {
    return serializer.deserialize(record.value ?? Buffer.alloc(0));
  } catch (e) {
    const { offset, topic, partition } = record;
    const where = `offset ${String(offset)} of topic "${topic}" partition ${partition}`;
    throw new PulseError('UNDECODABLE', `cannot decode ${where}`, e);
  }
}

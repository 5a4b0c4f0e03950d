/** Preparing a message and choosing its partition, for producers and transactions. */

import { types } from 'node:util';

import { PulseError } from '../errors.js';
import type { Topic } from '../net/cluster.js';
import { addAttributes } from '../records/attributes.js';
import type { Unsent } from '../records/builder.js';
import { ownHeaders } from '../records/headers.js';
import { partitionFor } from '../records/partitioner.js';
import type { Data, Header, SendOptions } from '../records/record.js';

type Prepared = Unsent & { key: Uint8Array | null };

export const copy = (data: Data): Data => (types.isUint8Array(data) ? Buffer.from(data) : data);

/** Copies the options of a message that has to wait, so that the caller can reuse its buffers. */
export const snapshot = (o: SendOptions): SendOptions => ({
  ...o,
  key: copy(o.key ?? null),
  headers: ownHeaders(o).map(([name, value]): Header => [name, copy(value)]),
});

/** Validates a message and turns its attributes into headers. */
export function prepare(value: Data, options: SendOptions): Prepared {
  const { key: given = null, timestamp = Date.now() } = options;
  if (!Number.isInteger(timestamp) || timestamp < 0 || timestamp > 2 ** 52) {
    throw new RangeError(`timestamp is ${timestamp}; it must be in Unix milliseconds`);
  }
  const key = typeof given === 'string' ? Buffer.from(given) : given;
  return { timestamp, key, value, headers: addAttributes(ownHeaders(options), options) };
}

/** Returns the partition for a message's key or ID, or undefined if it has neither. */
export function keyedPartition(
  topic: Topic,
  key: Uint8Array | null,
  id: string | undefined,
): number | undefined {
  const placedBy = key ?? (id ? Buffer.from(id) : null);
  return placedBy ? partitionFor(placedBy, topic.partitions.length) : undefined;
}

/** Returns a random partition, preferring those that have a leader. */
export function randomPartition(topic: Topic): number {
  const drawn = Math.floor(Math.random() * topic.partitions.length);
  if (topic.partitions[drawn]?.leader) return drawn;
  const led = topic.partitions.flatMap((p, number) => (p.leader ? number : []));
  return led[Math.floor(Math.random() * led.length)] ?? 0;
}

export function checkPartition(topic: Topic, partition: number): void {
  if (topic.partitions[partition]) return;
  const has = `topic "${topic.name}" has ${topic.partitions.length} partitions`;
  throw new PulseError('INVALID_PARTITION', `${has}, so partition ${partition} does not exist`);
}

// A scripted topic for consumers in simulated time.
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';

import { GroupConsumer } from '../src/consume/group.js';
import type { Reading } from '../src/consume/reading.js';
import { PulseError } from '../src/errors.js';
import type { Settings } from '../src/net/dialer.js';
import type { GroupOptions } from '../src/options.js';
import { writeDeliverPush } from '../src/protocol/deliver.js';
import type { Failure } from '../src/protocol/shared.js';
import { calls } from '../src/protocol/tables.js';
import { batchAt, Nodes, ok, topicId } from './simulation.js';

const valueBytes = 930;
export const batchBytes = batchAt(0n, valueBytes).length;

/** Serves topic t. Each fetch and push has one record. */
export class Topic {
  readonly ends = new Map<number, bigint>();
  readonly cookies = new Map<number, number>(); // by subscribed partition
  refusing = false;

  constructor(private readonly nodes: Nodes) {
    nodes.on(calls.listOffsets, ({ items }) => ({
      items: items.map(() => ({ error: ok, offset: 0n })),
    }));
    nodes.on(calls.fetch, ({ partition, offset }) => {
      const highWatermark = this.ends.get(partition) ?? 0n;
      return {
        highWatermark,
        batches: offset < highWatermark ? batchAt(offset, valueBytes) : Buffer.of(),
      };
    });
    nodes.on(calls.subscribe, ({ add, remove }) => {
      if (this.refusing) return new PulseError('TOO_MANY_SUBSCRIPTIONS', '');
      for (const { partition } of remove) this.cookies.delete(partition);
      for (const { partition, cookie } of add) this.cookies.set(partition, cookie);
      return { errors: [] };
    });
  }

  append(partition: number): void {
    const offset = this.ends.get(partition) ?? 0n;
    this.ends.set(partition, offset + 1n);
    this.push(partition, { batches: batchAt(offset, valueBytes) });
  }

  push(partition: number, content: { batches: Buffer; error?: Failure }): void {
    const cookie = this.cookies.get(partition);
    assert.ok(cookie, `expected partition ${partition} to be subscribed`);
    const log = {
      leaderEpoch: 1,
      highWatermark: this.ends.get(partition) ?? 0n,
      logStartOffset: 0n,
    };
    this.nodes.push(writeDeliverPush, { topicId, partition, cookie, ...log, ...content });
  }
}

export async function start(
  t: TestContext,
  width: number,
  settings: Partial<Settings> = {},
): Promise<[Nodes, Topic]> {
  const nodes = await Nodes.start(t, settings);
  nodes.leaders = Array<number>(width).fill(1);
  nodes.assignAll();
  return [nodes, new Topic(nodes)];
}

export async function open(nodes: Nodes, options: GroupOptions = {}): Promise<Reading> {
  const consumer = await nodes.finish(nodes.client.consumer('t', options));
  await nodes.run(100);
  return consumer;
}

/** Acks the next records, and returns them as PARTITION:OFFSET. */
export async function read(nodes: Nodes, consumer: Reading, count: number): Promise<string[]> {
  const records = [];
  while (records.length < count) {
    const polled = await nodes.finish(consumer.poll());
    if (consumer instanceof GroupConsumer) consumer.ack(polled);
    records.push(...polled);
  }
  return records.map((r) => `${r.partition}:${String(r.offset)}`);
}

/** Returns the commits so far as PARTITION:OFFSET. */
export const commits = (nodes: Nodes): string[] =>
  nodes
    .sent(calls.commitOffset)
    .flatMap(({ request }) => request.items.map((i) => [i.partition, i.offset].join(':')));

/** Collects the SDK's warnings. */
export function warnings(t: TestContext): string[] {
  const all: string[] = [];
  t.mock.method(process, 'emitWarning', (text: unknown) => all.push(String(text)));
  return all;
}

/** Makes the next heartbeat assign these partitions, and later ones confirm that. */
export function reassign(nodes: Nodes, kept: number[], version = 2n): void {
  const partitions = kept.map((partition) => ({ partition, ownerEpoch: version - 1n }));
  const assignment = { version, topics: [{ name: 't', topicId, partitions }] };
  nodes.on(calls.heartbeat, () => ({ assignment }));
}

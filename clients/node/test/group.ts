// A member of a group in simulated time, whose partitions start with a backlog.
import type { TestContext } from 'node:test';

import type { GroupConsumer } from '../src/consume/group.js';
import type { GroupOptions } from '../src/options.js';
import { calls } from '../src/protocol/tables.js';
import { batchAt, type Nodes } from './simulation.js';
import { start, type Topic, warnings } from './topic.js';

interface Setup {
  nodes: Nodes;
  topic: Topic;
  group: GroupConsumer;
  log: string[];
}

/** Joins a group. Each stored batch has one record, and `backlog` has each partition's count. */
export async function join(
  t: TestContext,
  backlog: number[],
  options: GroupOptions = {},
): Promise<Setup> {
  const [nodes, topic] = await start(t, backlog.length);
  const log = warnings(t);
  nodes.on(calls.heartbeat, () => ({}));
  const group = nodes.client.groupConsumer('g', 't', options);
  await nodes.run(50);
  for (const [partition, length] of backlog.entries()) {
    topic.ends.set(partition, BigInt(length));
    const batches = Array.from({ length }, (_, i) => batchAt(BigInt(i)));
    if (length) topic.push(partition, { batches: Buffer.concat(batches) });
  }
  return { nodes, topic, group, log };
}

export const sleep = (ms: number): Promise<void> =>
  new Promise((resolve) => setTimeout(resolve, ms));

/** Returns whether the member has confirmed the assignment from `reassign`. */
export const handedOver = (nodes: Nodes): boolean =>
  nodes.sent(calls.heartbeat).some(({ request }) => request.applied === 2n);

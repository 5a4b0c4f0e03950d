/** Leaving a broker that hangs: "A silent leader" in docs/protocol/behaviour.md. */

import { setTimeout } from 'node:timers/promises';

import { PulseError } from '../errors.js';
import { calls } from '../protocol/tables.js';
import { ignore, limited, race } from '../waiting.js';
import type { Cluster } from './cluster.js';
import type { Connection } from './connection.js';
import { watchSuspects } from './suspects.js';

const tickMs = 250;
const pingTicks = 3;
const stalledTicks = 8;
const answerWait = 1000;

/** Counts silence in ticks: an event loop that was blocked is not the broker's fault. */
export async function watchLeaders(cluster: Cluster): Promise<void> {
  let suspects: Promise<void> | undefined;
  while (!cluster.dialer.closed) {
    if (cluster.silence.timeout) suspects ??= watchSuspects(cluster);
    const stalled = cluster.brokers.size > 1 ? probe(cluster.dialer.connections()) : [];
    for (const node of stalled) {
      // After a failure another broker is drawn at the next tick.
      const left = leaveIfDeposed(cluster, node);
      await limited(answerWait, (signal) => race(left, signal)).catch(ignore);
    }
    await setTimeout(tickMs, undefined, { ref: false });
  }
}

/**
 * Counts one tick, pings the silent connections and returns the stalled nodes. Traffic from a
 * broker also counts for its idle connections. Those are pinged a tick later, so another one's
 * response can spare them.
 */
export function probe(open: Connection[]): Set<number> {
  const heard = new Set(open.filter((live) => !live.silentTicks).map((live) => live.hello.nodeId));
  const stalled = new Set<number>();
  for (const live of open) {
    if (live.idle && heard.has(live.hello.nodeId)) live.silentTicks = 0;
    const ticks = ++live.silentTicks;
    if (ticks === pingTicks + 1 || (ticks === pingTicks && !live.idle))
      live.tell(calls.ping, { opaque: 0n });
    if (ticks >= stalledTicks) stalled.add(live.hello.nodeId);
  }
  return stalled;
}

async function leaveIfDeposed(cluster: Cluster, node: number): Promise<void> {
  const others = [...cluster.brokers.keys()].filter((id) => id !== node);
  const drawn = others[Math.floor(Math.random() * others.length)] ?? 0;
  const other = await cluster.node('produce', drawn);
  const { topics } = await cluster.metadata({ names: cluster.ledBy(node) }, other);
  for (const topic of topics) if (!topic.error.code) cluster.store(topic);
  const partitions = topics.flatMap((t) => t.partitions);
  if (partitions.some((p) => p.leader === node && p.replicas.length > 1)) return;
  for (const live of cluster.dialer.connections()) {
    if (live.hello.nodeId === node && live.silentTicks >= stalledTicks)
      live.end(new PulseError('DISCONNECTED', `node ${node} stopped responding`));
  }
}

/** Polling for the successors of a suspected broker, at the pace of the failure timeout. */

import { setTimeout } from 'node:timers/promises';

import { PulseError } from '../errors.js';
import { ignore, limited, race } from '../waiting.js';
import type { Cluster } from './cluster.js';
import type { Connection } from './connection.js';

/** The interval between polls grows with the outage. A response may take the longest interval. */
const pollMin = 25;
const pollMax = 1000;

/** Counts silence in ticks: an event loop that was blocked is not the broker's fault. */
export async function watchSuspects(cluster: Cluster): Promise<void> {
  const polled = new Set<number>();
  while (!cluster.dialer.closed) {
    const open = cluster.dialer.connections();
    cluster.silence.count(open);
    for (const node of cluster.silence.suspects(open)) {
      if (polled.has(node)) continue;
      polled.add(node);
      void pollAbout(cluster, node).finally(() => polled.delete(node));
    }
    await setTimeout(cluster.silence.tick, undefined, { ref: false });
  }
}

/** Polls until a broker leads nothing or is no longer suspected. */
async function pollAbout(cluster: Cluster, node: number): Promise<void> {
  const { dialer, silence } = cluster;
  const began = performance.now();
  while (!dialer.closed && silence.suspects(dialer.connections()).has(node)) {
    if (cluster.ledBy(node).length)
      await limited(pollMax, (signal) => race(poll(cluster, node), signal)).catch(ignore);
    if (!cluster.ledBy(node).length) {
      silence.dismiss(node);
      leaveIfDeposed(cluster, node);
      return;
    }
    const pause = Math.min(Math.max((performance.now() - began) / 16, pollMin), pollMax);
    await setTimeout(pause, undefined, { ref: false });
  }
}

/** Refreshes a broker's topics from another one. If nothing has changed, the response is small. */
async function poll(cluster: Cluster, node: number): Promise<void> {
  const other = await connectToOther(cluster, node);
  const { metadataEpoch } = await cluster.metadata({}, other);
  if (metadataEpoch === cluster.silence.polledEpochs.get(node)) return;
  const { topics, cursor } = await cluster.metadata({ names: cluster.ledBy(node) }, other);
  for (const topic of topics) if (!topic.error.code) cluster.store(topic);
  if (!cursor.length) cluster.silence.polledEpochs.set(node, metadataEpoch);
}

/** Returns a connection to another broker. Opens a new one if all connected brokers are silent. */
async function connectToOther(cluster: Cluster, node: number): Promise<Connection> {
  const other = await cluster.any('produce', node);
  const open = cluster.dialer.connections();
  const isSilent = (id: number): boolean => cluster.silence.isSilent(id, open);
  if (!isSilent(other.hello.nodeId)) return other;
  const candidates = [...cluster.brokers.keys()].filter((id) => id !== node && !isSilent(id));
  const drawn = candidates[Math.floor(Math.random() * candidates.length)];
  return drawn === undefined ? other : cluster.node('produce', drawn);
}

/** Silence alone proves nothing after so short a time: the broker or the link may be slow. */
function leaveIfDeposed(cluster: Cluster, node: number): void {
  const open = cluster.dialer.connections();
  if (!cluster.silence.isDeposed(node, open)) return;
  for (const live of open) {
    if (live.hello.nodeId === node)
      live.end(new PulseError('DISCONNECTED', `node ${node} stopped responding`));
  }
}

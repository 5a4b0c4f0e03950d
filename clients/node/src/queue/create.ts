/** Creating a work queue, as `pulsectl queue create` does. */

import type { Admin, CreateQueueOptions } from '../admin.js';
import { type Code, PulseError } from '../errors.js';
import type { Cluster } from '../net/cluster.js';
import { GroupKind } from '../protocol/join-group.js';
import { limited } from '../waiting.js';
import { QueueConsumer } from './consumer.js';

type Config = Record<string, string | null>;

const defaults = { 'queue.max.deliveries': '10', 'queue.backoff.ms': '1s,10s,1m,5m,15m,1h' };
const jitter = { 'queue.backoff.jitter.percent': '20' };
const pollMs = 20;

/** Returns undefined if the work fails with one of the codes. */
async function unless<T>(work: Promise<T>, ...codes: Code[]): Promise<{ value: T } | undefined> {
  try {
    return { value: await work };
  } catch (e) {
    if (e instanceof PulseError && codes.includes(e.code)) return undefined;
    throw e;
  }
}

export async function createQueue(
  admin: Admin,
  cluster: Cluster,
  name: string,
  { group = name, partitions = 0, replicas = 0, config: given }: CreateQueueOptions,
): Promise<void> {
  const found = await unless(admin.describeGroup(group), 'UNKNOWN_GROUP', 'UNKNOWN_TOPIC');
  if (found && found.value.kind !== GroupKind.queue) {
    const text = `group "${group}" is a consumer group; choose another name for the queue group`;
    throw new PulseError('GROUP_KIND_MISMATCH', text);
  }
  const merged: Config = { ...defaults, ...given };
  const { 'dead.letter.topic': dead = `${name}.dead`, ...wanted } = merged;
  if (dead === name) throw new RangeError(`topic "${name}" cannot be its own dead-letter topic`);
  const create = (config: Config, validateOnly: boolean): Promise<void> =>
    admin.create(name, { partitions, replicas, config }, validateOnly);

  // An existing queue needs no permission to create topics.
  const exists = await unless(admin.describeTopic(name), 'UNKNOWN_TOPIC');
  // Validate first, so that a wrong setting leaves no dead-letter topic behind.
  if (!exists && (await unless(create(wanted, true), 'TOPIC_EXISTS'))) {
    const spread = { ...jitter, ...wanted }; // jitter needs feature level 5
    const accepted = await unless(create(spread, true), 'INVALID_CONFIG', 'TOPIC_EXISTS');
    const config: Config = accepted ? spread : wanted;
    if (dead) {
      const kept = { partitions: 1, replicas, config: { 'retention.ms': '30d' } };
      await unless(admin.createTopic(dead, kept), 'TOPIC_EXISTS');
      config['dead.letter.topic'] = dead;
    }
    await unless(create(config, false), 'TOPIC_EXISTS');
  }
  await startGroup(admin, cluster, group, name);
}

/** Joins until every partition knows the group. From then on, retention waits for its jobs. */
async function startGroup(
  admin: Admin,
  cluster: Cluster,
  group: string,
  topic: string,
): Promise<void> {
  const { partitions } = await admin.describeTopic(topic);
  const deadline = performance.now() + cluster.settings.requestTimeout;
  const worker = new QueueConsumer(cluster, group, [topic], {}, true);
  try {
    while (performance.now() < deadline) {
      await limited(pollMs, (signal) => worker.poll({ signal })); // throws if it cannot join
      const known = await unless(admin.describeQueue(group), 'UNKNOWN_GROUP');
      if ((known?.value.filter((p) => p.topic === topic).length ?? 0) >= partitions.length) return;
    }
    throw new PulseError('UNREACHABLE', `queue group "${group}" did not start; repeat the call`);
  } finally {
    await worker.close();
  }
}

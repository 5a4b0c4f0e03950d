/** Creating a work queue, as `pulsectl queue create` does. */

import type { Admin, CreateQueueOptions } from '../admin.js';
import { type Code, PulseError } from '../errors.js';
import type { Cluster } from '../net/cluster.js';
import { ConfigSource, type DescribeTopicResponse } from '../protocol/describe-topic.js';
import { GroupKind } from '../protocol/join-group.js';
import { limited } from '../waiting.js';
import { QueueConsumer } from './consumer.js';

type Config = Record<string, string | null>;

const defaults = { 'queue.max.deliveries': '10', 'queue.backoff.ms': '1s,10s,1m,5m,15m,1h' };
// A cluster with an old feature level rejects these.
const newerDefaults = {
  'queue.backoff.jitter.percent': '20',
  'retention.unfinished': 'reject-producers',
};
const units: Record<string, Record<string, number> | undefined> = {
  ms: { '': 1, ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 },
  bytes: { '': 1, k: 2 ** 10, m: 2 ** 20, g: 2 ** 30, t: 2 ** 40 },
};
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
  options: CreateQueueOptions,
): Promise<void> {
  const { group = name, partitions = 0, replicas = 0, config: given } = options;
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
    let config: Config = wanted;
    for (const [key, value] of Object.entries({ ...newerDefaults, 'queue.groups': group })) {
      const more = { [key]: value, ...config };
      if (await unless(create(more, true), 'INVALID_CONFIG', 'TOPIC_EXISTS')) config = more;
    }
    if (dead) {
      const kept = { partitions: 1, replicas, config: { 'retention.ms': '30d' } };
      await unless(admin.createTopic(dead, kept), 'TOPIC_EXISTS');
      config['dead.letter.topic'] = dead;
    }
    await unless(create(config, false), 'TOPIC_EXISTS');
  }
  const topic = await admin.describeTopic(name);
  await compare(admin, topic, options);
  if (given?.['queue.groups'] === undefined) await listGroup(admin, group, topic);
  await startGroup(admin, cluster, group, topic);
}

/** Adds a group that has not started yet to the topic's queue.groups, if it has such a list. */
async function listGroup(admin: Admin, group: string, topic: DescribeTopicResponse): Promise<void> {
  if (!listWith(group, topic) || (await partitionsStarted(admin, group, topic.name))) return;
  await admin.updateSetting(topic.name, 'queue.groups', (current) => listWith(group, current));
}

/** Returns the topic's queue.groups with the group added, or undefined if the group may start. */
function listWith(group: string, topic: DescribeTopicResponse): string | undefined {
  const have = new Map(topic.configs.map((entry) => [entry.key, entry.value]));
  const list = have.get('queue.groups');
  if (!list || have.get('mirror') === 'true') return undefined;
  return list.split(',').some((name) => name.trim() === group) ? undefined : `${list},${group}`;
}

async function partitionsStarted(admin: Admin, group: string, topic: string): Promise<number> {
  const known = await unless(admin.describeQueueStale(group), 'UNKNOWN_GROUP');
  return known?.value.filter((p) => p.topic === topic).length ?? 0;
}

/** Applies or warns of the settings in which the topic differs from the request. */
async function compare(
  admin: Admin,
  topic: DescribeTopicResponse,
  o: CreateQueueOptions,
): Promise<void> {
  const warn = (text: string): void => {
    process.emitWarning(`queue "${topic.name}" already exists: ${text}`, {
      code: 'PULSEMQ_QUEUE_DIFFERS',
    });
  };
  const have = new Map(topic.configs.map((entry) => [entry.key, entry]));
  const changed = Object.entries(o.config ?? {}).filter(([key, value]) => {
    const entry = have.get(key);
    if (value === null) return entry?.source === ConfigSource.topic;
    return !entry || normal(key, value) !== normal(key, entry.value);
  });
  if (changed.length && o.update) {
    await admin.alterTopic(topic.name, { config: Object.fromEntries(changed) });
  } else if (changed.length) {
    const listed = changed.map(
      ([key, value]) =>
        `${key} is ${JSON.stringify(have.get(key)?.value)}, not ${JSON.stringify(value)}`,
    );
    warn(`${listed.join('; ')}; pass update: true to change it`);
  }
  const counts = { partitions: topic.partitions.length, replicas: topic.replicas };
  for (const key of ['partitions', 'replicas'] as const)
    if (o[key] && o[key] !== counts[key]) warn(`${key} is ${counts[key]}, not ${o[key]}`);
}

/** Converts durations and sizes to numbers, because the broker reports "60000" as "1m". */
function normal(key: string, value: string): string {
  const known = units[key.slice(key.lastIndexOf('.') + 1)];
  if (!known || !/^\s*\d/.test(value)) return value;
  const items = value
    .toLowerCase()
    .replace(/i?b$|\s/g, '')
    .split(',');
  const sums = items.map((item) =>
    [...item.matchAll(/(\d+)(\D*)/g)].reduce(
      (sum, [, n, unit = '']) => sum + Number(n) * (known[unit] ?? NaN),
      0,
    ),
  );
  return sums.includes(NaN) ? value : sums.join();
}

/** Joins until every partition knows the group. From then on, retention waits for its jobs. */
async function startGroup(
  admin: Admin,
  cluster: Cluster,
  group: string,
  { name: topic, partitions }: DescribeTopicResponse,
): Promise<void> {
  const deadline = performance.now() + cluster.settings.requestTimeout;
  const worker = new QueueConsumer(cluster, group, [topic], {}, true);
  try {
    while (performance.now() < deadline) {
      await limited(pollMs, (signal) => worker.poll({ signal })); // throws if it cannot join
      if ((await partitionsStarted(admin, group, topic)) >= partitions.length) return;
    }
    throw new PulseError('UNREACHABLE', `queue group "${group}" did not start; repeat the call`);
  } finally {
    await worker.close();
  }
}

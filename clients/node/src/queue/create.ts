/** Creating a work queue, as `pulsectl queue create` does. */

import type { Admin, CreateQueueOptions } from '../admin.js';
import { type Code, PulseError } from '../errors.js';
import type { Cluster } from '../net/cluster.js';
import type { DescribeTopicResponse } from '../protocol/describe-topic.js';
import { GroupKind } from '../protocol/join-group.js';
import { limited } from '../waiting.js';
import { QueueConsumer } from './consumer.js';
import { type Config, requiredChanges, settingOf } from './differences.js';

const deadKey = 'dead.letter.topic';
const defaults = { 'queue.max.deliveries': '10', 'queue.backoff.ms': '1s,10s,1m,5m,15m,1h' };
// A cluster with an old feature level rejects these.
const newerDefaults = {
  'queue.backoff.jitter.percent': '20',
  'retention.unfinished': 'reject-producers',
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
  const { group = name, config: given } = options;
  const found = await unless(admin.describeGroup(group), 'UNKNOWN_GROUP', 'UNKNOWN_TOPIC');
  if (found && found.value.kind !== GroupKind.queue) {
    const text = `group "${group}" is a consumer group; choose another name for the queue group`;
    throw new PulseError('GROUP_KIND_MISMATCH', text);
  }
  const { [deadKey]: dead = `${name}.dead` } = given ?? {};
  if (dead === name) throw new RangeError(`topic "${name}" cannot be its own dead-letter topic`);
  // An existing queue needs no permission to create topics.
  const exists = await unless(admin.describeTopic(name), 'UNKNOWN_TOPIC');
  const created = !exists && (await createTopics(admin, name, group, dead, options));
  const topic = exists?.value ?? (await admin.describeTopic(name));
  if (!created) await complete(admin, topic, dead, options);
  if (given?.['queue.groups'] === undefined) await listGroup(admin, group, topic);
  await startGroup(admin, cluster, group, topic);
}

/** Creates the queue's topic and its dead-letter topic. Returns false if the topic exists. */
async function createTopics(
  admin: Admin,
  name: string,
  group: string,
  dead: string | null,
  { partitions = 0, replicas = 0, config: given }: CreateQueueOptions,
): Promise<boolean> {
  const create = (config: Config, validateOnly: boolean): Promise<void> =>
    admin.create(name, { partitions, replicas, config }, validateOnly);
  // Validate first, so that a wrong setting leaves no dead-letter topic behind.
  let config: Config = { ...defaults, ...given, [deadKey]: null };
  if (!(await unless(create(config, true), 'TOPIC_EXISTS'))) return false;
  for (const [key, value] of Object.entries({ ...newerDefaults, 'queue.groups': group })) {
    const more = { [key]: value, ...config };
    if (await unless(create(more, true), 'INVALID_CONFIG', 'TOPIC_EXISTS')) config = more;
  }
  if (dead) {
    await createDeadLetterTopic(admin, dead, replicas);
    config[deadKey] = dead;
  }
  return !!(await unless(create(config, false), 'TOPIC_EXISTS'));
}

async function createDeadLetterTopic(admin: Admin, name: string, replicas: number): Promise<void> {
  const options = { partitions: 1, replicas, config: { 'retention.ms': '30d' } };
  await unless(admin.createTopic(name, options), 'TOPIC_EXISTS');
}

/** Gives an existing topic a dead-letter topic if it has none, and applies an update. */
async function complete(
  admin: Admin,
  topic: DescribeTopicResponse,
  dead: string | null,
  options: CreateQueueOptions,
): Promise<void> {
  // A mirror gets its settings and its dead-letter topic from its source.
  const addsDead = dead && !settingOf(topic, deadKey) && settingOf(topic, 'mirror') !== 'true';
  const config = requiredChanges(topic, options, addsDead ? { [deadKey]: dead } : {});
  const { [deadKey]: newDead, ...others } = config;
  if (newDead && !(await unless(admin.describeTopic(newDead), 'UNKNOWN_TOPIC'))) {
    // Validate first, so that a wrong setting leaves no dead-letter topic behind.
    if (Object.keys(others).length) await admin.validateSettings(topic.name, others);
    await createDeadLetterTopic(admin, newDead, options.replicas ?? 0);
  }
  if (Object.keys(config).length) await admin.alterTopic(topic.name, { config });
}

/** Adds a group that has not started yet to the topic's queue.groups, if it has such a list. */
async function listGroup(admin: Admin, group: string, topic: DescribeTopicResponse): Promise<void> {
  if (!listWith(group, topic) || (await partitionsStarted(admin, group, topic.name))) return;
  await admin.updateSetting(topic.name, 'queue.groups', (current) => listWith(group, current));
}

/** Returns the topic's queue.groups with the group added, or undefined if the group may start. */
function listWith(group: string, topic: DescribeTopicResponse): string | undefined {
  const list = settingOf(topic, 'queue.groups');
  if (!list || settingOf(topic, 'mirror') === 'true') return undefined;
  return list.split(',').some((name) => name.trim() === group) ? undefined : `${list},${group}`;
}

async function partitionsStarted(admin: Admin, group: string, topic: string): Promise<number> {
  const known = await unless(admin.describeQueueStale(group), 'UNKNOWN_GROUP');
  return known?.value.filter((p) => p.topic === topic).length ?? 0;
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

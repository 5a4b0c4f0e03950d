/** Compares an existing topic with the options of `createQueue`. */

import type { CreateQueueOptions } from '../admin.js';
import { PulseError } from '../errors.js';
import { ConfigSource, type DescribeTopicResponse } from '../protocol/describe-topic.js';

export type Config = Record<string, string | null>;

const units: Record<string, Record<string, number> | undefined> = {
  ms: { ns: 1, us: 1e3, '': 1e6, ms: 1e6, s: 1e9, m: 60e9, h: 3600e9, d: 86_400e9 },
  bytes: { '': 1, k: 2 ** 10, m: 2 ** 20, g: 2 ** 30, t: 2 ** 40 },
};

export const settingOf = (topic: DescribeTopicResponse, key: string): string | undefined =>
  topic.configs.find((entry) => entry.key === key)?.value;

/**
 * Returns the settings to change, including the `additions`, which need no `update`. It throws
 * TOPIC_EXISTS if the topic would still differ from the options afterward.
 */
export function requiredChanges(
  topic: DescribeTopicResponse,
  options: CreateQueueOptions,
  additions: Config,
): Config {
  const changed = Object.entries(options.config ?? {}).filter(([key, value]) => {
    if (key in additions) return false;
    const entry = topic.configs.find((each) => each.key === key);
    if (value === null) return entry?.source === ConfigSource.topic;
    return !entry || normal(key, value) !== normal(key, entry.value);
  });
  const counts = { partitions: topic.partitions.length, replicas: topic.replicas };
  const problems = (['partitions', 'replicas'] as const)
    .filter((key) => options[key] && options[key] !== counts[key])
    .map((key) => `${key} is ${counts[key]}, not ${String(options[key])}`);
  if (changed.length && !options.update) {
    for (const [key, value] of changed)
      problems.push(
        `${key} is ${JSON.stringify(settingOf(topic, key))}, not ${JSON.stringify(value)}`,
      );
    problems.push('pass update: true to change settings');
  }
  if (!problems.length) return { ...Object.fromEntries(changed), ...additions };
  const text = `topic "${topic.name}" already exists, and was not changed: ${problems.join('; ')}`;
  throw new PulseError('TOPIC_EXISTS', text);
}

/** Converts durations and sizes to numbers, because the broker reports "60000" as "1m". */
function normal(key: string, value: string): string {
  const known = units[key.slice(key.lastIndexOf('.') + 1)];
  if (!known || !/^\s*\d/.test(value)) return value.trim();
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
  while (sums.length > 1 && sums.at(-1) === sums.at(-2)) sums.pop(); // the last backoff repeats
  return sums.includes(NaN) ? value : sums.join();
}

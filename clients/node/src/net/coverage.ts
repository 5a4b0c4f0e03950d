/** Checks that the responses of several brokers add up to a complete result. */

import { PulseError } from '../errors.js';
import type { MetadataTopic } from '../protocol/metadata.js';
import type { Coverage } from '../protocol/shared.js';

type Topics = Pick<MetadataTopic, 'name' | 'topicId' | 'partitions'>[];

/** Returns the brokers that lead the topics' partitions. It throws if a partition has no leader. */
export function leadersOf(topics: Topics): number[] {
  checkCoverage(topics, 0, []);
  return [...new Set(topics.flatMap((t) => t.partitions.map((p) => p.leader)))];
}

/**
 * Throws a retriable error unless a node has reported exactly the partitions that it leads.
 * Otherwise a leader change could drop or repeat a partition. Brokers before 0.4 send no coverage.
 */
export function checkCoverage(
  topics: Topics,
  node: number,
  pages: { coverage?: Coverage }[],
): void {
  const known = pages.flatMap((page) => page.coverage ?? []);
  const covered = new Set(
    known.flatMap((c) => c.topics).flatMap((t) => t.partitions.map((n) => [t.topicId, n].join())),
  );
  for (const { name, topicId, partitions } of topics) {
    const missing = partitions.findIndex(
      ({ leader }, n) =>
        !leader || (known.length > 0 && (leader === node) !== covered.has([topicId, n].join())),
    );
    if (missing >= 0) {
      throw new PulseError(
        'PARTITION_UNAVAILABLE',
        `topic ${name} partition ${String(missing)} is unavailable, or its leader is changing`,
      );
    }
  }
}

/** Looking up what has happened to a job. */

import { toOffset } from '../defaults.js';
import type { Cluster } from '../net/cluster.js';
import { calls } from '../protocol/tables.js';
import { checkId } from '../records/attributes.js';
import type { TopicPartition } from '../records/record.js';

// The states are in the order of their numbers.
const states = [
  'unknown',
  'scheduled',
  'ready',
  'in_flight',
  'retrying',
  'done',
  'dead',
  'deleted',
  'replayed',
  'discarded',
  'outcome_unknown',
] as const;

/** Identifies a job by its position, as in the result of `send`, or by its ID. */
export type JobQuery = ({ partition: number; offset: bigint | number | null } | { id: string }) & {
  topic: string;
  /** The queue group. Default: the topic's name. */
  group?: string;
};

/** The state of a job in a queue group. */
export interface JobStatus {
  state: (typeof states)[number];
  partition: number;
  /** null if the job is scheduled or unknown. `partition` then has no meaning. */
  offset: bigint | null;
  /** The number of deliveries so far, or 0 if the job is done or deleted. */
  attempts: number;
  /** The member ID of the worker that holds the lease, if any. */
  worker: string;
  /** When the job is due or its lease ends. */
  until: Date | null;
  /** The last error, if any. */
  error: string;
  stack: string;
  deadLetter: (TopicPartition & { offset: bigint }) | null;
}

/** @internal */
export async function findJob(cluster: Cluster, query: JobQuery): Promise<JobStatus> {
  const given: { id?: string; partition?: number; offset?: bigint | number | null; topic: string } =
    query;
  const { topic, id = '', partition, offset = null } = given;
  if (id ? offset !== null : offset === null || partition === undefined)
    throw new TypeError('pass either a partition and an offset, or an id');
  checkId(id);
  const request = {
    group: query.group ?? topic,
    offset: toOffset(offset ?? 0),
    id: Buffer.from(id),
    leaseOnly: false,
  };
  const ask = (at: TopicPartition, cursor: Uint8Array) =>
    cluster.askPartition(calls.findJob, at, { ...request, cursor });
  let found = await ask({ topic, partition: partition ?? 0 }, new Uint8Array());
  while (found.nextTopic)
    found = await ask({ topic: found.nextTopic, partition: found.nextPartition }, found.cursor);
  const { job } = found;
  const dead = { partition: job.deadLetterPartition, offset: job.deadLetterOffset };
  return {
    state: states[job.state] ?? 'unknown',
    partition: job.partition,
    offset: job.offset < 0 ? null : job.offset,
    attempts: job.attempts,
    worker: job.memberId,
    until: job.untilMs < 0 ? null : new Date(Number(job.untilMs)),
    error: job.reason,
    stack: job.stack,
    deadLetter: job.deadLetterTopic ? { topic: job.deadLetterTopic, ...dead } : null,
  };
}

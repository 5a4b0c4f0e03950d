/** The states of dead letters, and replaying one exactly once. */

import type { Admin } from '../admin.js';
import { PulseError } from '../errors.js';
import type { Cluster } from '../net/cluster.js';
import {
  type DeadLetterRange,
  DeadLetterState,
  type DescribeDeadLettersResponse,
} from '../protocol/describe-dead-letters.js';
import type { TransactionRef } from '../protocol/shared.js';
import { calls } from '../protocol/tables.js';
import { Batch } from '../records/batch.js';
import { headerOf } from '../records/headers.js';
import type { ConsumerRecord, SendOptions, TopicPartition } from '../records/record.js';
import type { Names } from '../transaction/names.js';
import { retired, Transaction } from '../transaction/transaction.js';
import { Backoff, retry } from '../waiting.js';

type Position = TopicPartition & { offset: bigint };

/** With mq-group, other groups skip the job. */
const kept = new Set(['mq-id', 'mq-priority', 'mq-group']);

const show = (p: Position): string =>
  `message ${p.partition}@${String(p.offset)} of topic "${p.topic}"`;

export async function describe(
  cluster: Cluster,
  at: TopicPartition,
): Promise<DescribeDeadLettersResponse> {
  const ranges: DeadLetterRange[] = [];
  for (;;) {
    const fromOffset = ranges.at(-1)?.nextOffset ?? 0n;
    const page = await cluster.askPartition(calls.describeDeadLetters, at, { fromOffset });
    for (const r of page.ranges)
      ranges.push(r.baseOffset < fromOffset ? { ...r, baseOffset: fromOffset } : r);
    if (!page.more) return { ...page, ranges };
  }
}

/** Marks a dead letter as replayed by a transaction, or else as discarded. */
export async function mark(
  cluster: Cluster,
  at: Position,
  again = false,
  transaction?: TransactionRef,
): Promise<boolean> {
  const state = transaction ? DeadLetterState.replayed : DeadLetterState.discarded;
  const ranges = [{ baseOffset: at.offset, nextOffset: at.offset + 1n, state }];
  const request = { ranges, again, ...(transaction && { transaction }) };
  return (await cluster.askPartition(calls.markDeadLetters, at, request)).marked.length > 0;
}

export async function replay(
  admin: Admin,
  cluster: Cluster,
  names: Names,
  at: Position,
  again: boolean,
): Promise<boolean> {
  const record = await read(cluster, at);
  const [topic, options] = await origin(admin, cluster, record);
  const reserved = record.headers.filter(([name]) => kept.has(name));
  const work = async (tx: Transaction): Promise<boolean> => {
    const marked = await tx.beginWith((ref) => mark(cluster, at, again, ref));
    if (marked) await tx.add(topic, record.value, options, reserved);
    return marked;
  };
  const deadline = performance.now() + cluster.settings.requestTimeout;
  for (const backoff = new Backoff(); ;) {
    try {
      return await new Transaction(cluster, names).run(work, {});
    } catch (e) {
      // A failover can abort the transaction.
      const { code, cause = e } = PulseError.from(e);
      const reason = code === 'TRANSACTION_ABORTED' ? PulseError.from(cause).code : code;
      if (!retired.has(reason) || performance.now() > deadline) throw e;
    }
    await backoff.wait();
  }
}

async function read(cluster: Cluster, at: Position): Promise<ConsumerRecord> {
  const limits = { minBytes: 1, maxWaitMs: 500, maxBytes: 0, maxRecords: 1 };
  const request = { ...limits, offset: at.offset, leaderEpoch: -1, lastEpoch: -1 };
  const { batches } = await cluster.askPartition(calls.fetch, at, request);
  const [record] = Batch.split(batches).flatMap((batch) => batch.records(at, at.offset));
  if (record?.offset === at.offset) return record;
  throw new PulseError('OFFSET_OUT_OF_RANGE', `${show(at)} does not exist`);
}

/** Returns the job's topic and its options for sending, if its group can still receive it. */
async function origin(
  admin: Admin,
  cluster: Cluster,
  record: ConsumerRecord,
): Promise<[string, SendOptions]> {
  const header = (name: string): string => headerOf(record, `mq-${name}`)?.toString() ?? '';
  const [topic, group] = [header('topic'), header('group')];
  if (!topic || !group || !/^\d+ \d+$/.test(`${header('partition')} ${header('timestamp')}`))
    throw new PulseError('INVALID_REQUEST', `${show(record)} has no valid dead-letter headers`);
  // Anyone who may write to the dead-letter topic can make a message name any topic.
  const { topicId, configs, partitions } = await admin.describeTopic(topic);
  if (
    !configs.some(({ key, value }) => key === 'dead.letter.topic' && value === record.topic) &&
    (await admin.queueConfig(group))['dead.letter.topic'] !== record.topic
  ) {
    const text = `${show(record)} came from topic "${topic}", which does not use that dead-letter topic`;
    throw new PulseError('INVALID_REQUEST', text);
  }
  const headers = record.headers.filter(([name]) => !name.startsWith('mq-'));
  const options: SendOptions = { key: record.key, headers, timestamp: Number(header('timestamp')) };
  if (Number(header('partition')) < partitions.length)
    options.partition = Number(header('partition'));
  const place = { topic, topicId, partition: options.partition ?? 0 };
  try {
    await retry(async () => {
      const request = { group, all: false, items: [place] };
      PulseError.check((await cluster.askPartition(calls.describeQueue, place, request)).items[0]);
    }, cluster.settings.requestTimeout);
  } catch (e) {
    const { code } = PulseError.from(e);
    const text = `group "${group}" no longer consumes "${topic}"; start its workers first`;
    if (code === 'UNKNOWN_GROUP') throw new PulseError(code, text, e);
    // A mismatch means that it reads the partition as a consumer group.
    if (code !== 'NOT_ALLOWED' && code !== 'GROUP_KIND_MISMATCH') throw e;
  }
  return [topic, options];
}

// A consumer fetches a partition's backlog and then waits in a subscription, in simulated time.
import assert from 'node:assert/strict';
import { test } from 'node:test';

import { connect } from '../src/client.js';
import { Budget } from '../src/consume/budget.js';
import type { Reading } from '../src/consume/reading.js';
import { PulseError } from '../src/errors.js';
import { Connection } from '../src/net/connection.js';
import { calls, codes } from '../src/protocol/tables.js';
import { batchAt, type Nodes, ok, topicId } from './simulation.js';
import { batchBytes, open, read, start, type Topic } from './topic.js';

void test('a consumer waits on 1,000 partitions without sending requests', async (t) => {
  const [nodes, topic] = await start(t, 1000);
  const consumer = await open(nodes);
  assert.equal(topic.cookies.size, 1000);
  assert.deepEqual(
    nodes.sent(calls.fetch).map((s) => s.request.maxWaitMs),
    Array(1000).fill(0),
  );
  assert.ok(nodes.sent(calls.subscribe).length < 100, 'expected batched additions');
  nodes.resetLog();
  await nodes.run(1000);
  topic.append(777);
  assert.deepEqual(await read(nodes, consumer, 1), ['777:0']);
  assert.equal(nodes.requestCount, 0);
});

void test('a hot partition leaves the subscription, and delays no other', async (t) => {
  const [nodes, topic] = await start(t, 2);
  const consumer = await open(nodes, { fetchBytes: 2 * batchBytes });
  const tell = t.mock.method(Connection.prototype, 'tell');
  for (let i = 0; i < 4; i++) topic.append(0);
  assert.equal(tell.mock.callCount(), 2, 'expected credit in portions');
  await nodes.run(20);
  assert.deepEqual([...topic.cookies.keys()], [1]);
  topic.append(1);
  assert.deepEqual(await read(nodes, consumer, 5), ['0:0', '0:1', '1:0', '0:2', '0:3']);
  await nodes.run(20);
  assert.equal(topic.cookies.size, 2);
});

void test('pushes that do not fit in the buffer are fetched later', async (t) => {
  const [nodes, topic] = await start(t, 4);
  const consumer = await open(nodes, { fetchBytes: batchBytes, bufferBytes: 2 * batchBytes });
  nodes.resetLog();
  for (let i = 0; i < 4; i++) topic.append(i);
  await nodes.run(20);
  assert.deepEqual([[...topic.cookies.keys()], nodes.sent(calls.fetch)], [[0, 1], []]);
  assert.deepEqual(await read(nodes, consumer, 4), ['0:0', '1:0', '2:0', '3:0']);
});

void test('fetches leave space for pushes, and a full buffer withholds their credit', (t) => {
  const { signal } = new AbortController();
  const budget = new Budget(8 << 20, 1 << 20, t.mock.fn());
  const grant = t.mock.fn();
  for (let i = 0; i < 10; i++) void budget.startFetch(signal);
  budget.whenRoom(grant);
  assert.equal(grant.mock.callCount(), 1, 'expected space for a push');
  assert.ok(budget.fits(40 << 20), 'expected an empty buffer to accept any push');
  budget.use(4 << 20);
  budget.whenRoom(grant);
  assert.equal(grant.mock.callCount(), 1);
  budget.release(1 << 20);
  assert.equal(grant.mock.callCount(), 2);
});

const causes: Record<string, (nodes: Nodes, topic: Topic, consumer: Reading) => void> = {
  'a seek': (_nodes, _topic, consumer) => {
    consumer.seek('t', 0, 0);
  },
  'an error': (_, topic) => {
    topic.push(0, { batches: Buffer.of(), error: { code: codes.NOT_LEADER.number, text: '' } });
  },
  'a corrupt push': (_, topic) => {
    topic.push(0, { batches: batchAt(0n).fill(1, 30, 31) });
  },
  'a lost connection': (nodes) => {
    nodes.cluster.dialer.connections('consume')[0]?.end(new PulseError('DISCONNECTED', ''));
  },
};
for (const [cause, act] of Object.entries(causes)) {
  void test(`a partition fetches and subscribes again after ${cause}`, async (t) => {
    const [nodes, topic] = await start(t, 1);
    const consumer = await open(nodes);
    nodes.resetLog();
    act(nodes, topic, consumer);
    topic.push(0, { batches: batchAt(9n) }); // with the old cookie
    await nodes.run(100);
    topic.append(0);
    assert.deepEqual(await read(nodes, consumer, 1), ['0:0']);
    assert.equal(nodes.sent(calls.fetch).length, 1);
  });
}

void test('an idle group refreshes its metadata and follows a new leader', async (t) => {
  const [nodes] = await start(t, 1);
  nodes.cluster.settings.metadataAge = 200;
  nodes.client.groupConsumer('g', 't');
  await nodes.run(100);
  Object.assign(nodes, { leaders: [2], epoch: 2 });
  await nodes.run(200);
  const additions = nodes.sent(calls.subscribe).filter((s) => s.request.add.length);
  assert.deepEqual(
    additions.map((s) => s.node),
    [1, 2],
  );
});

void test('TOO_MANY_SUBSCRIPTIONS is retried with a growing backoff', async (t) => {
  const [nodes, topic] = await start(t, 1);
  topic.refusing = true;
  const consumer = await open(nodes);
  await nodes.run(500);
  const attempts = nodes.sent(calls.subscribe).length;
  assert.ok(attempts > 1 && attempts < 8, `expected 2 to 7 attempts, got ${attempts}`);
  topic.refusing = false;
  await nodes.run(1100);
  topic.append(0);
  assert.deepEqual(await read(nodes, consumer, 1), ['0:0']);
});

void test('a broker before 0.9 is refused with a clear error', async (t) => {
  const [nodes] = await start(t, 1);
  nodes.version = '0.8.2';
  await assert.rejects(nodes.finish(connect('127.0.0.1:1', { timeout: 100 })), {
    code: 'UNREACHABLE',
    message: /the broker runs release 0.8.2; upgrade it to 0.9 or later/,
  });
});

void test('a group commits the partitions that have moved in one request', async (t) => {
  const [nodes, topic] = await start(t, 128);
  const consumer = nodes.client.groupConsumer('g', 't');
  await nodes.run(100);
  for (let i = 0; i < 50; i++) topic.append(i);
  await read(nodes, consumer, 50);
  await nodes.finish(consumer.commit());
  assert.deepEqual(
    nodes.sent(calls.commitOffset).map((s) => s.request.items.length),
    [50],
  );
});

void test('a member that starts at the latest message recognizes its first partition as new', async (t) => {
  const [nodes] = await start(t, 2);
  const uncommitted = { error: ok, committed: -1n, lastEpoch: -1, logStartOffset: 0n };
  nodes.on(calls.describeTopic, () => ({ topicId, partitions: [{}] })); // before the topic grew
  nodes.on(calls.fetchOffsets, () => ({ items: [uncommitted] }));
  nodes.on(calls.listOffsets, ({ items }) => ({
    items: items.map(() => ({ error: ok, offset: 5n })),
  }));
  const consumer = nodes.client.groupConsumer('g', 't', { start: 'latest' });
  await nodes.run(50);
  assert.deepEqual(
    consumer.positions().map((p) => p.offset),
    [5n, 0n],
  );
});

void test('a pattern that starts at the latest message reads all of a new partition', async (t) => {
  const [nodes] = await start(t, 2);
  await nodes.finish(Promise.all(['t', '__groups'].map((name) => nodes.cluster.topic(name))));
  const metadata = nodes.cluster.metadata.bind(nodes.cluster);
  const beforeGrowth = { topics: [{ topicId, partitions: [{}] }], cursor: [] };
  t.mock.method(nodes.cluster, 'metadata', (request: { names?: string[] }) =>
    request.names ? metadata(request) : beforeGrowth,
  );
  const uncommitted = { error: ok, committed: -1n, lastEpoch: -1, logStartOffset: 0n };
  nodes.on(calls.fetchOffsets, () => ({ items: [uncommitted] }));
  t.mock.method(nodes.cluster, 'offset', (_: unknown, at: unknown) => (at === 'latest' ? 5n : 0n));
  const leased: bigint[] = [];
  nodes.on(calls.lease, ({ add }) => {
    if (add.some((p) => p.startOffset < 0)) return new PulseError('OFFSET_OUT_OF_RANGE', '');
    for (const p of add) leased[p.partition] = p.startOffset;
    return { errors: [] };
  });
  const options = { start: 'latest', pattern: 't' } as const;
  const consumer = nodes.client.groupConsumer('g', [], options);
  nodes.client.queueConsumer('q', [], options);
  await nodes.run(50);
  assert.deepEqual(
    consumer.positions().map((p) => p.offset),
    [5n, 0n],
  );
  assert.deepEqual(leased, [5n, 0n]);
});

// The client follows a leader without backing off. By default, a backoff here lasts an hour.
import assert from 'node:assert/strict';
import { mock, test } from 'node:test';

import { PulseError } from '../src/errors.js';
import type { Call } from '../src/net/connection.js';
import { writeLeasedPush } from '../src/protocol/leased.js';
import type { Failure } from '../src/protocol/shared.js';
import { calls, codes } from '../src/protocol/tables.js';
import type { QueueConsumer } from '../src/queue/consumer.js';
import { Builder } from '../src/records/builder.js';
import { codecFor } from '../src/records/codec.js';
import { prepare } from '../src/produce/message.js';
import { Backoff, ignore } from '../src/waiting.js';
import { Reader, Writer } from '../src/wire.js';
import { Nodes, ok, topicId } from './simulation.js';
import { warnings } from './topic.js';

mock.method(Backoff.prototype, 'next', () => 3_600_000);

const shuttingDown = { code: codes.SHUTTING_DOWN.number, text: '' };

function hint(nodeId: number): Failure {
  const leader = { nodeId, leaderEpoch: 2, address: `127.0.0.1:${nodeId}` };
  return { code: codes.NOT_LEADER.number, text: '', leader };
}

const route = <Request>(nodes: Nodes, call: Call<Request, unknown>): number[] =>
  nodes.sent(call).map(({ node }) => node);

const send = (nodes: Nodes): Promise<unknown> =>
  nodes.client.producer({ deliveryTimeout: 200 }).send('t', 'v', { partition: 0 });

function oneRecord(): Buffer {
  const batch = new Builder();
  batch.add(prepare('v', {}), 1000);
  return batch.build(codecFor('none'), { producerId: -1n, producerEpoch: -1 }, -1);
}

function assignment(version: bigint, owned: number[]): object {
  const partitions = owned.map((partition) => ({ partition, ownerEpoch: 1n }));
  return { version, topics: [{ name: 't', topicId, partitions }] };
}

/** Assigns partitions of topic t, which have one record each. */
function serveGroup(nodes: Nodes, owned = [0]): void {
  const items = [{ error: ok, committed: 0n, lastEpoch: -1 }];
  nodes.on(calls.joinGroup, () => ({ memberEpoch: 1n, assignment: assignment(1n, owned) }));
  nodes.on(calls.leaveGroup, () => ok);
  nodes.on(calls.fetchOffsets, () => ({ items }));
  nodes.on(calls.commitOffset, () => ({ items }));
  nodes.on(calls.fetch, ({ offset }) => (offset ? undefined : { batches: oneRecord() }));
  nodes.on(calls.lease, () => ({ errors: [] }));
  nodes.on(calls.settle, () => ({ ranges: items }));
}

async function startWorker(nodes: Nodes, owned = [0]): Promise<QueueConsumer> {
  serveGroup(nodes, owned);
  const worker = nodes.client.queueConsumer('g', 't');
  await nodes.run(35);
  nodes.resetLog();
  return worker;
}

/** Pushes a job or an error for partition 0. */
function push(nodes: Nodes, error?: Failure): void {
  const w = new Writer();
  const from = { topicId, partition: 0, leaderEpoch: 1, timeoutMs: 60_000, batches: oneRecord() };
  const leases = [{ baseOffset: 0n, nextOffset: 1n, attempt: 1 }];
  writeLeasedPush(w, error ? { ...from, leases: [], error } : { ...from, leases });
  for (const [id, listener] of nodes.cluster.dialer.connections('consume')[0]?.listeners ?? [])
    if (id > 0) listener(new Reader(Buffer.from(w.done())));
}

void test('every receiver of a hint follows it, despite older metadata', async (t) => {
  const nodes = await Nodes.start(t);
  const leader = async (): Promise<number | undefined> =>
    (await nodes.finish(nodes.cluster.topic('t', true))).partitions[0]?.leader;
  nodes.rejectOnNode1(calls.produce, hint(2));
  await nodes.finish(Promise.all([send(nodes), send(nodes)]));
  assert.deepEqual(route(nodes, calls.produce), [1, 1, 2, 2]);
  assert.equal(await leader(), 2);
  await nodes.run(5000); // by now, a lower epoch means that the cluster was restored
  assert.equal(await leader(), 1);
});

void test('a repeated hint is followed only once', async (t) => {
  const nodes = await Nodes.start(t);
  nodes.rejectOnNode1(calls.produce, hint(1));
  await assert.rejects(nodes.finish(send(nodes)), { code: 'DELIVERY_TIMEOUT' });
  assert.deepEqual(route(nodes, calls.produce), [1, 1]);
  assert.ok(nodes.sent(calls.metadata).length <= 3);
});

for (const state of ['stopping', 'closed', 'refusing', 'hanging']) {
  void test(`an idle producer finds the new leader if the old one is ${state}`, async (t) => {
    const nodes = await Nodes.start(t);
    nodes.leaders = [state === 'stopping' || state === 'closed' ? 1 : 3];
    await nodes.finish(nodes.cluster.topic('t'));
    Object.assign(nodes, { leaders: [2], epoch: 2 });
    if (state === 'stopping') {
      nodes.rejectOnNode1(calls.produce, shuttingDown);
      nodes.rejectOnNode1(calls.metadata, shuttingDown);
    } else if (state === 'closed') {
      nodes.cluster.dialer.connections()[0]?.end(new PulseError('DISCONNECTED', ''));
    } else {
      (state === 'refusing' ? nodes.down : nodes.gone).add(3);
    }
    nodes.resetLog();
    await nodes.finish(send(nodes));
    assert.equal(route(nodes, calls.produce).at(-1), 2);
    assert.ok(nodes.ms < 25);
  });
}

void test('a redirect ends the reconnect backoff', async (t) => {
  const nodes = await Nodes.start(t);
  nodes.down.add(2);
  await assert.rejects(nodes.finish(nodes.cluster.node('produce', 2)), { code: 'UNREACHABLE' });
  nodes.down.clear();
  nodes.rejectOnNode1(calls.produce, hint(2));
  await nodes.finish(send(nodes));
});

void test('a commit and a leave follow the leader', async (t) => {
  const nodes = await Nodes.start(t);
  serveGroup(nodes);
  nodes.rejectOnNode1(calls.commitOffset, hint(2));
  nodes.rejectOnNode1(calls.leaveGroup, hint(2));
  const consumer = nodes.client.groupConsumer('g', 't');
  await nodes.finish(consumer.poll());
  await nodes.finish(consumer.commit());
  await nodes.finish(consumer.close());
  assert.deepEqual(route(nodes, calls.commitOffset), [1, 2]);
  assert.deepEqual(route(nodes, calls.leaveGroup), [1, 2]);
});

void test('a worker leases and acks at the new leader', async (t) => {
  const nodes = await Nodes.start(t);
  const worker = await startWorker(nodes);
  push(nodes);
  nodes.rejectOnNode1(calls.settle, hint(2));
  void (await nodes.finish(worker.poll()))?.ack();
  await nodes.run(0.5);
  push(nodes, hint(2));
  await nodes.run(10);
  assert.deepEqual(route(nodes, calls.settle), [1, 2]);
  assert.ok(nodes.sent(calls.lease).some((s) => s.node === 2 && s.request.creditRecords));
});

for (const [name, failure] of Object.entries({
  NOT_LEADER: hint(2),
  SHUTTING_DOWN: shuttingDown,
})) {
  void test(`a closing worker acks at the new leader after ${name}`, async (t) => {
    const nodes = await Nodes.start(t);
    const worker = await startWorker(nodes);
    push(nodes);
    const job = await nodes.finish(worker.poll());
    const closing = worker.close();
    await nodes.run(100);
    Object.assign(nodes, { leaders: [2], epoch: 2 });
    nodes.rejectOnNode1(calls.settle, failure);
    void job?.ack();
    await nodes.finish(closing);
    assert.deepEqual(route(nodes, calls.settle), [1, 2]);
  });
}

for (const settle of ['ack', 'release'] as const) {
  void test(`a close warns only of unconfirmed work: ${settle}`, async (t) => {
    const nodes = await Nodes.start(t);
    const worker = await startWorker(nodes);
    const log = warnings(t);
    push(nodes);
    nodes.on(calls.settle, () => undefined);
    if (settle === 'ack') void (await nodes.finish(worker.poll()))?.ack().catch(ignore);
    await nodes.finish(worker.close(20));
    assert.equal(log.join().includes('before the broker confirmed'), settle === 'ack');
  });
}

void test('a closing worker renews a running job at the new leader', async (t) => {
  const nodes = await Nodes.start(t);
  const worker = await startWorker(nodes);
  push(nodes);
  await nodes.finish(worker.poll());
  nodes.rejectOnNode1(calls.settle, hint(2));
  await nodes.finish(worker.close(500));
  assert.deepEqual(route(nodes, calls.settle), [1, 2, 2]);
});

void test('a job from a revoked partition returns its credit immediately', async (t) => {
  const nodes = await Nodes.start(t);
  nodes.on(calls.heartbeat, () => (nodes.ms < 20 ? ok : { assignment: assignment(2n, [1]) }));
  await startWorker(nodes, [0, 1]);
  push(nodes);
  await nodes.run(2);
  assert.deepEqual(route(nodes, calls.settle), [1], 'expected the job to be released');
  assert.ok(nodes.sent(calls.lease).some(({ request }) => request.creditRecords));
});

void test('a lost connection refreshes from another node in the background', async (t) => {
  const nodes = await Nodes.start(t);
  nodes.leaders = [2, 1];
  await nodes.finish(send(nodes));
  nodes.on(calls.metadata, () => undefined);
  nodes.resetLog();
  for (let i = 0; i < 2; i++)
    (await nodes.finish(nodes.cluster.node('consume', 1))).end(new PulseError('DISCONNECTED', ''));
  await nodes.finish(send(nodes));
  assert.deepEqual(route(nodes, calls.metadata), [2]);
});

void test('an ack survives a rebalance right after a move', async (t) => {
  const nodes = await Nodes.start(t);
  nodes.on(calls.heartbeat, () => ok);
  const worker = await startWorker(nodes);
  push(nodes);
  nodes.gone.add(3);
  nodes.rejectOnNode1(calls.settle, hint(3));
  const job = await nodes.finish(worker.poll());
  assert.ok(job);
  const acked = job.ack();
  await nodes.run(0.5);
  push(nodes, hint(3));
  nodes.on(calls.heartbeat, () => ({ assignment: assignment(2n, []) }));
  Object.assign(nodes, { leaders: [2], epoch: 3 });
  await nodes.finish(acked);
  assert.deepEqual(route(nodes, calls.settle), [1, 2]);
  assert.ok(!route(nodes, calls.lease).includes(2), 'expected the partition to be revoked');
});

void test('a closing worker retries until it finds a leader', async (t) => {
  t.mock.method(Backoff.prototype, 'next', () => 50);
  const nodes = await Nodes.start(t);
  const worker = await startWorker(nodes);
  push(nodes);
  const job = await nodes.finish(worker.poll());
  assert.ok(job);
  const closing = worker.close();
  nodes.down.add(1);
  for (const live of nodes.cluster.dialer.connections())
    live.end(new PulseError('DISCONNECTED', ''));
  await nodes.run(600);
  assert.ok(!job.lost, 'expected the job to keep running');
  Object.assign(nodes, { leaders: [2], epoch: 2 });
  await nodes.finish(Promise.all([job.ack(), closing]));
  assert.deepEqual(route(nodes, calls.settle), [2, 2], 'expected an extension and the ack');
});

void test('a handler that ignores the handle timeout keeps its slot', async (t) => {
  const nodes = await Nodes.start(t);
  serveGroup(nodes, [0]);
  const worker = nodes.client.queueConsumer('g', 't', { handleTimeout: 1 });
  const credit = (): number =>
    nodes.sent(calls.lease).reduce((sum, { request }) => sum + request.creditRecords, 0);
  void worker.handle(async (job) => {
    await job.extend(100);
    await new Promise((resolve) => setTimeout(resolve, 500));
  });
  await nodes.run(35);
  push(nodes);
  await nodes.run(400);
  assert.equal(credit(), 1);
  await nodes.run(200);
  assert.equal(credit(), 2);
});

void test('a job that outlasts the handle timeout may use its last lease', async (t) => {
  const nodes = await Nodes.start(t);
  const log = warnings(t);
  serveGroup(nodes, [0]);
  const polled = nodes.client.queueConsumer('g', 't', { handleTimeout: 1 }).poll();
  await nodes.run(35);
  push(nodes);
  const job = await nodes.finish(polled);
  assert.ok(job);
  await nodes.finish(job.extend(1000));
  await nodes.run(900);
  assert.deepEqual([job.signal.aborted, log], [false, []]);
  await nodes.run(200);
  assert.ok(job.signal.aborted, 'expected the end of the lease to abort the job');
});

void test('a reconnect reclaims only the rest of the last lease', async (t) => {
  t.mock.method(Backoff.prototype, 'next', () => 10);
  const nodes = await Nodes.start(t);
  warnings(t);
  serveGroup(nodes, [0]);
  const polled = nodes.client.queueConsumer('g', 't', { handleTimeout: 1 }).poll();
  await nodes.run(35);
  push(nodes);
  const job = await nodes.finish(polled);
  assert.ok(job);
  await nodes.finish(job.extend(1000));
  await nodes.run(600);
  for (const live of nodes.cluster.dialer.connections())
    live.end(new PulseError('DISCONNECTED', ''));
  await nodes.run(300);
  const lengths = nodes.sent(calls.settle).map(({ request }) => request.ranges[0]?.delayMs ?? 0);
  assert.deepEqual([lengths.map((ms) => Math.ceil(ms / 500)), job.lost], [[2, 1], false]);
  await nodes.run(200);
  assert.ok(job.signal.aborted, 'expected the lease to end on time');
});

void test('a lease that expires while the broker is unreachable is lost', async (t) => {
  t.mock.method(Backoff.prototype, 'next', () => 50);
  const nodes = await Nodes.start(t);
  const log = warnings(t);
  nodes.on(calls.heartbeat, () => ok);
  const worker = await startWorker(nodes);
  push(nodes);
  const job = await nodes.finish(worker.poll());
  assert.ok(job);
  await nodes.finish(job.extend(400));
  await nodes.run(500); // the renewal has moved the lease's end
  nodes.down.add(1);
  for (const live of nodes.cluster.dialer.connections())
    live.end(new PulseError('DISCONNECTED', ''));
  await nodes.run(150);
  assert.ok(!job.lost, 'expected the lease to be valid');
  await nodes.run(300);
  assert.deepEqual([job.lost, job.signal.aborted], [true, true]);
  assert.match(log.join(), /lost its lease.*unreachable/);
  await assert.rejects(nodes.finish(job.ack()), { code: 'LEASE_LOST' });
});

// Ten times the load costs about ten times the work, and leaves nothing behind. Work is counted in
// promises, because every task and every wakeup creates one.
import assert from 'node:assert/strict';
import { getEventListeners } from 'node:events';
import { test, type TestContext } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { promiseHooks, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

import { writeLeasedPush } from '../src/protocol/leased.js';
import { calls } from '../src/protocol/tables.js';
import { LeasedPartition } from '../src/queue/partition.js';
import { ignore } from '../src/waiting.js';
import { batchAt, Nodes, ok, topicId } from './simulation.js';

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;

type Load = (count: number) => Promise<unknown>;

const times = <T>(count: number, call: () => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length: count }, call));

async function start(t: TestContext, width = 1): Promise<Nodes> {
  const nodes = await Nodes.start(t);
  nodes.leaders = Array<number>(width).fill(1);
  nodes.assignAll();
  nodes.on(calls.listOffsets, ({ items }) => ({
    items: items.map(() => ({ error: ok, offset: 0n })),
  }));
  nodes.on(calls.lease, () => ({ errors: [] }));
  nodes.on(calls.settle, ({ ranges }) => ({ ranges: ranges.map(() => ({ error: ok })) }));
  return nodes;
}

function pushJob(nodes: Nodes, offset: bigint): void {
  const leases = [{ baseOffset: offset, nextOffset: offset + 1n, attempt: 1 }];
  const from = { topicId, partition: 0, leaderEpoch: 1, timeoutMs: 60_000 };
  nodes.push(writeLeasedPush, { ...from, leases, batches: batchAt(offset) });
}

/** Counts the promises that a load creates, and the promises and timers that outlive it. */
async function measure(
  nodes: Nodes,
  load: Load,
  count: number,
): Promise<{ work: number; left: number }> {
  const created: WeakRef<object>[] = [];
  const timersBefore = nodes.timers.size;
  const stop = promiseHooks.onInit((promise) => created.push(new WeakRef(promise))) as () => void;
  await load(count).then(ignore).finally(stop);
  await nodes.run(10);
  nodes.resetLog();
  await setImmediate();
  collectGarbage();
  const promises = created.filter((ref) => ref.deref()).length;
  return { work: created.length, left: promises + nodes.timers.size - timersBefore };
}

const loads: Record<string, (nodes: Nodes) => Load | Promise<Load>> = {
  'waiting sends': (nodes) => {
    const producer = nodes.client.producer({ bufferBytes: 100 });
    const { signal } = new AbortController();
    return (count) => {
      const sent = times(count, () => producer.send('t', 'v', { signal }));
      assert.ok(getEventListeners(signal, 'abort').length <= 1, 'expected one shared listener');
      return nodes.finish(sent);
    };
  },
  'timed-out requests': async (nodes) => {
    const requester = await nodes.finish(nodes.client.requester('replies'));
    const request = (): Promise<void> =>
      assert.rejects(requester.request('t', 'v', { timeout: 10 }), { code: 'NO_REPLY' });
    return (count) => nodes.finish(times(count, request));
  },
  'canceled reads': (nodes) => {
    const group = nodes.client.groupConsumer('g', 't');
    const worker = nodes.client.queueConsumer('q', 't');
    return async (count) => {
      const stop = new AbortController();
      const { signal } = stop;
      const reads = times(count, () =>
        Promise.all([group.poll({ signal }), worker.poll({ signal })]),
      );
      await nodes.run(2);
      stop.abort();
      await reads;
    };
  },
  'short-lived producers': (nodes) => (count) =>
    nodes.finish(times(count, () => nodes.client.producer().send('t', 'v'))),
  'waiting handlers': (nodes) => async (count) => {
    const worker = nodes.client.queueConsumer('q', 't', { concurrency: count });
    let handled = 0;
    const running = worker.handle(() => handled++);
    await nodes.run(15);
    for (let i = 0n; i < count; i++) {
      pushJob(nodes, i);
      await setImmediate();
    }
    await nodes.finish(Promise.all([worker.close(), running]));
    assert.equal(handled, count);
  },
};

for (const [name, prepare] of Object.entries(loads)) {
  void test(`${name} cost linear work and leave nothing behind`, async (t) => {
    const nodes = await start(t);
    const load = await prepare(nodes);
    await measure(nodes, load, 1); // connects
    const [small, large] = [await measure(nodes, load, 40), await measure(nodes, load, 400)];
    const found = JSON.stringify({ small, large });
    assert.ok(large.work <= 12 * small.work, `expected about ten times the work: ${found}`);
    assert.ok(large.left <= small.left + 40, `expected the leftovers not to grow: ${found}`);
  });
}

void test('a worker spends nothing on idle partitions', async (t) => {
  const nodes = await start(t, 500);
  const worker = nodes.client.queueConsumer('q', 't');
  await nodes.run(30);
  nodes.resetLog();
  const visits = t.mock.getter(LeasedPartition.prototype, 'stopped');
  await nodes.run(100);
  assert.equal(nodes.requestCount, 0);
  pushJob(nodes, 0n);
  await nodes.finish(worker.poll().then((job) => job?.ack()));
  const count = visits.mock.callCount();
  visits.mock.restore();
  assert.ok(count < 50, `expected no scan of all partitions, got ${count} visits`);
});

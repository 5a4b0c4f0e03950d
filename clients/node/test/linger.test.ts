// When batches wait for more messages, in simulated time.
import assert from 'node:assert/strict';
import { test } from 'node:test';

import { PulseError } from '../src/errors.js';
import type { ProducerOptions } from '../src/options.js';
import type { Producer } from '../src/produce/producer.js';
import { calls } from '../src/protocol/tables.js';
import { ignore } from '../src/waiting.js';
import { Nodes, stored } from './simulation.js';

/** Returns a producer with an unanswered request on this many partitions, numbered from 100. */
async function stall(nodes: Nodes, count: number, options: ProducerOptions): Promise<Producer> {
  const producer = nodes.client.producer(options);
  await nodes.finish(producer.send('t', 'v', { partition: 0 }));
  nodes.on(calls.produce, ({ partition }) => (partition < 100 ? stored : undefined));
  for (let i = 0; i < count; i++) await submit(nodes, producer, 100 + i);
  await nodes.run(20);
  nodes.resetLog();
  return producer;
}

async function submit(nodes: Nodes, producer: Producer, ...partitions: number[]): Promise<void> {
  for (const partition of partitions) {
    producer.send('t', 'v', { partition }).catch(ignore);
    await nodes.run(1 / 64);
  }
}

/** Returns the millisecond and partition of each request. */
async function requests(nodes: Nodes): Promise<[number, number][]> {
  await nodes.run(1100);
  return nodes.sent(calls.produce).map(({ ms, request }) => [ms, request.partition]);
}

void test('keyed messages batch', async (t) => {
  const nodes = await Nodes.start(t);
  const producer = nodes.client.producer({ linger: 10 });
  await nodes.finish(producer.send('t', 'v'));
  for (let i = 1; i <= 20_000; i++) {
    await producer.submit('t', 'v', { key: String(i) });
    if (i % 25 === 0) await nodes.run(0.25);
  }
  assert.equal(await nodes.finish(producer.flush()), 0);
  const perRequest = 20_000 / nodes.sent(calls.produce).length;
  assert.ok(perRequest >= 7, `expected at least 7 messages per request, got ${perRequest}`);
});

for (const { stalled, linger, ms } of [
  { stalled: 0, linger: 10, ms: 0 },
  { stalled: 3, linger: 10, ms: 0 },
  { stalled: 4, linger: 10, ms: 10 },
  { stalled: 4, linger: 0, ms: 0 },
  { stalled: 4, linger: 60_000, ms: 1000 },
]) {
  void test(`a linger of ${linger} lasts ${ms} ms behind ${stalled} partitions`, async (t) => {
    const nodes = await Nodes.start(t);
    await submit(nodes, await stall(nodes, stalled, { linger }), 0);
    assert.deepEqual(await requests(nodes), [[ms, 0]]);
  });
}

for (const order of [
  [0, 2, 1, 0],
  [0, 0, 2, 1],
  [0, 2, 0, 1],
]) {
  void test(`a free slot goes to the oldest batch: ${order.join()}`, async (t) => {
    const nodes = await Nodes.start(t);
    await submit(nodes, await stall(nodes, 3, { linger: 10 }), ...order);
    assert.deepEqual(await requests(nodes), [...order.entries()]);
  });
}

for (const [cause, act] of Object.entries({
  flush: (p: Producer) => p.flush(),
  close: (p: Producer) => p.close(),
  'the record limit': (p: Producer) => p.send('t', 'v', { partition: 0 }),
  'the size limit': (p: Producer) => p.send('t', new Uint8Array(300_000), { partition: 0 }),
})) {
  void test(`${cause} ends the linger`, async (t) => {
    const nodes = await Nodes.start(t);
    const producer = await stall(nodes, 4, { linger: 10, batchRecords: 2 });
    await submit(nodes, producer, 0);
    void act(producer);
    assert.deepEqual((await requests(nodes))[0], [0, 0]);
  });
}

for (const code of ['DISCONNECTED', 'TIMED_OUT', 'UNKNOWN_TOPIC'] as const) {
  void test(`${code} and a missing leader free their slots`, async (t) => {
    const nodes = await Nodes.start(t);
    nodes.leaders[1] = 0;
    const producer = await stall(nodes, 3, { linger: 100 });
    nodes.on(calls.produce, ({ partition }) => (partition ? stored : new PulseError(code, '')));
    await submit(nodes, producer, 0, 1, 2);
    assert.ok((await requests(nodes)).some(([ms, partition]) => partition === 2 && ms < 10));
  });
}

for (const connects of [false, true]) {
  void test(`a partition uses ${connects ? 'a slot after' : 'no slot while'} connecting`, async (t) => {
    const nodes = await Nodes.start(t);
    nodes.leaders.fill(3, 100);
    if (!connects) nodes.gone.add(3);
    await submit(nodes, await stall(nodes, 4, { linger: 10 }), 0);
    assert.deepEqual(await requests(nodes), [[connects ? 10 : 0, 0]]);
  });
}

void test('a delivery timeout frees the slot', async (t) => {
  const nodes = await Nodes.start(t);
  const producer = await stall(nodes, 4, { linger: 10, deliveryTimeout: 100 });
  assert.equal(await nodes.finish(producer.flush()), 4);
  nodes.resetLog();
  await submit(nodes, producer, 0);
  assert.deepEqual(await requests(nodes), [[0, 0]]);
});

void test('a long linger applies while the partition has a request in flight', async (t) => {
  const nodes = await Nodes.start(t);
  await submit(nodes, await stall(nodes, 1, { linger: 150 }), 100);
  assert.deepEqual(await requests(nodes), [[150, 100]]);
});

for (const { stalled, pending, options, ms } of [
  { stalled: 4, pending: 7000, options: {}, ms: 1 },
  { stalled: 80, pending: 0, options: {}, ms: 1 },
  { stalled: 80, pending: 7000, options: {}, ms: 10 },
  { stalled: 240, pending: 7000, options: {}, ms: 25 },
  { stalled: 80, pending: 7000, options: { linger: 1 }, ms: 1 },
]) {
  const load = `${stalled} partitions and ${pending} more messages`;
  void test(`${JSON.stringify(options)} lingers for ${ms} ms behind ${load}`, async (t) => {
    const nodes = await Nodes.start(t);
    nodes.leaders = Array<number>(400).fill(1);
    const producer = await stall(nodes, stalled, options);
    for (let i = 0; i < pending; i++) producer.send('t', 'v', { partition: 100 }).catch(ignore);
    await nodes.run(30);
    nodes.resetLog();
    await submit(nodes, producer, 0);
    assert.deepEqual(await requests(nodes), [[ms, 0]]);
  });
}

void test('a producer that keeps the event loop busy batches on 1,000 partitions', async (t) => {
  const nodes = await Nodes.start(t);
  nodes.leaders = Array<number>(1000).fill(1);
  const producer = nodes.client.producer({ linger: 0 });
  await nodes.finish(producer.send('t', 'v'));
  for (let i = 1; i <= 20_000; i++) {
    void producer.submit('t', 'v', { key: String(i) });
    if (i % 1000 === 0) await nodes.run(1);
  }
  assert.equal(await nodes.finish(producer.flush()), 0);
  const perRequest = 20_000 / nodes.sent(calls.produce).length;
  assert.ok(perRequest >= 5, `expected at least 5 messages per request, got ${perRequest}`);
});

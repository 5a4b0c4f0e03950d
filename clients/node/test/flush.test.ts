// How a flush or close reports failed sends, in simulated time.
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';

import { PulseError, type SendsFailedError } from '../src/errors.js';
import type { Settings } from '../src/net/dialer.js';
import { calls } from '../src/protocol/tables.js';
import { ignore } from '../src/waiting.js';
import { Nodes, stored } from './simulation.js';
import { warnings } from './topic.js';

const [denied, broken, silent, healthy] = [0, 1, 2, 3].map((partition) => ({ partition }));

async function start(t: TestContext, settings: Partial<Settings> = {}): Promise<Nodes> {
  const nodes = await Nodes.start(t, settings);
  warnings(t);
  const responses = [
    new PulseError('NOT_ALLOWED', ''),
    new PulseError('INTERNAL', ''),
    undefined,
    stored,
  ];
  nodes.on(calls.produce, ({ partition }) => responses[partition]);
  return nodes;
}

const reports = (count: number, cause: string) => (e: SendsFailedError) => {
  assert.deepEqual([e.code, e.count, e.cause.code], ['SENDS_FAILED', count, cause]);
  return true;
};

void test('a flush reports the count and the first cause, once', async (t) => {
  const nodes = await start(t);
  const producer = nodes.client.producer();
  for (const to of [denied, denied, healthy, broken])
    await nodes.finish(producer.submit('t', 'v', to));
  await assert.rejects(nodes.finish(producer.flush()), reports(3, 'NOT_ALLOWED'));
  assert.equal(await nodes.finish(producer.close()), 0);
  await nodes.finish(nodes.client.close());
});

void test('an error that the application has received is not repeated', async (t) => {
  const nodes = await start(t);
  const producer = nodes.client.producer();
  const submitted = [denied, broken, broken].map((to) => producer.submit('t', 'v', to));
  const [first, second] = await nodes.finish(Promise.all(submitted));
  await nodes.run(50);
  for (const delivery of [first, second, second])
    await assert.rejects(async () => delivery?.result());
  await assert.rejects(nodes.finish(producer.flush()), reports(1, 'INTERNAL'));
  const rejected = assert.rejects(producer.send('t', 'v', denied), { code: 'NOT_ALLOWED' });
  assert.equal(await nodes.finish(producer.flush()), 1);
  await rejected;
});

void test("a client's close reports idle producers, and the sends that it cuts off", async (t) => {
  const nodes = await start(t);
  const [idle, busy] = [nodes.client.producer(), nodes.client.producer()];
  await nodes.finish(idle.submit('t', 'v', denied));
  await nodes.run(50);
  await nodes.finish(busy.submit('t', 'v', silent));
  await assert.rejects(nodes.finish(nodes.client.close(100)), reports(2, 'NOT_ALLOWED'));
  assert.deepEqual(nodes.cluster.dialer.connections(), []);
  await nodes.finish(Promise.all([idle.close(), busy.close(), nodes.client.close()]));
});

void test('neither an aborted send nor an interceptor receives an error', async (t) => {
  const nodes = await start(t, { interceptors: [{ onSend: () => ignore }] });
  const [producer, stop] = [nodes.client.producer(), new AbortController()];
  const sent = producer.send('t', 'v', { ...silent, signal: stop.signal });
  await nodes.run(50);
  stop.abort();
  await assert.rejects(sent, { name: 'AbortError' });
  await assert.rejects(nodes.finish(producer.close(100)), reports(1, 'CLOSED'));
});

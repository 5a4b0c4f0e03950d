// Wrong arguments are rejected before a consumer or producer starts, or a message is sent.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inspect } from 'node:util';
import { runInNewContext } from 'node:vm';

import type { Client } from '../src/client.js';
import { prepare } from '../src/produce/message.js';
import { findJob } from '../src/queue/find.js';
import { json } from '../src/serializer.js';
import { join } from './group.js';
import { commits, start } from './topic.js';

type Method = keyof Client & string;

const cases: [Method, unknown[], RegExp][] = [
  ['groupConsumer', ['g', 'a', 'b'], /options is "b"; .* several topics as one array/],
  ['groupConsumer', ['g', 'a', ['b']], /options is an array; .* several topics as one array/],
  ['queueConsumer', ['g', 'a', 'b'], /options is "b"; .* several topics as one array/],
  ['consumer', ['a', 'b'], /options is "b"; .* several topics as one array/],
  ['producer', ['a', 'b'], /options is "b"; .* one producer for each topic/],
  ['producer', [['a', 'b']], /options is an array; .* one producer for each topic/],
];

for (const [method, given, message] of cases) {
  void test(`${method} rejects ${JSON.stringify(given)}`, async (t) => {
    const [nodes] = await start(t, 1);
    const client = nodes.client as unknown as Record<Method, (...all: unknown[]) => unknown>;
    const created = Promise.resolve().then(() => client[method](...given));
    await assert.rejects(nodes.finish(created), { name: 'TypeError', message });
    assert.equal(nodes.cluster.users.size, 0);
  });
}

function* generator(): Generator<number> {
  yield 1;
}

async function* asyncGenerator(): AsyncGenerator<number> {
  yield await Promise.resolve(1);
}

for (const handler of [generator, asyncGenerator, generator.bind(null)]) {
  void test(`${handler.name} is rejected as a handler`, async (t) => {
    const { nodes, group } = await join(t, [1]);
    const error = { name: 'TypeError', message: /is a generator function/ };
    const stopped = { signal: AbortSignal.abort() }; // so that a call that accepts it returns
    await assert.rejects(nodes.finish(group.handle(handler, stopped)), error);
    await assert.rejects(nodes.finish(group.handleBatches(handler, stopped)), error);
    const worker = nodes.client.queueConsumer('q', 't');
    await assert.rejects(nodes.finish(worker.handle(handler, stopped)), error);
    assert.throws(() => nodes.client.producer().responder(handler as never, 't'), error);
  });
}

void test('a handler that returns a generator fails', async (t) => {
  const { nodes, group } = await join(t, [1]);
  const error = { name: 'TypeError', message: /returned a generator/ };
  await assert.rejects(nodes.finish(group.handle(() => generator())), error);
  await assert.rejects(nodes.finish(group.handleBatches(() => generator())), error);
  await nodes.finish(group.close());
  assert.deepEqual(commits(nodes), []);
});

const wrongTypes: [object, RegExp][] = [
  [{ deliverAt: 5 }, /^deliverAt is 5; it must be a Date/],
  [{ deliverAt: '2030-01-01' }, /^deliverAt is '2030-01-01'; it must be a Date/],
  [{ expiresAt: 5 }, /^expiresAt is 5; it must be a Date/],
  [{ id: 7 }, /^id is 7; it must be a string/],
  [{ id: 7n }, /^id is 7n; it must be a string/],
];

for (const [options, message] of wrongTypes) {
  void test(`send rejects ${inspect(options)}`, () => {
    assert.throws(() => prepare('v', options), { name: 'TypeError', message });
  });
}

void test('send accepts a Buffer as an ID, and a Date from another realm', () => {
  const id = Buffer.from('a');
  const { headers } = prepare('v', {
    id,
    deliverAt: runInNewContext('new Date(5)') as Date,
  } as never);
  assert.deepEqual(headers, [
    ['mq-id', id],
    ['mq-deliver-at', '5'],
  ]);
});

void test('the header mq-id is rejected, even next to the option id', () => {
  const headers = { 'mq-id': 'a' };
  const error = { name: 'RangeError', message: /use the option id/ };
  assert.throws(() => prepare('v', { headers }), error);
  assert.throws(() => prepare('v', { headers, id: 'a' }), error);
});

void test('findJob and cancelById reject a numeric ID', async (t) => {
  const [nodes] = await start(t, 1);
  const error = { name: 'TypeError', message: /^id is 7; it must be a string/ };
  await assert.rejects(findJob(nodes.cluster, { topic: 't', id: 7 as never }), error);
  await assert.rejects(nodes.client.admin.scheduler('t').cancelById(7 as never), error);
});

void test('the error for a misplaced onError says where to set it', async (t) => {
  const { nodes, group } = await join(t, [0]);
  const options = { onError: console.error, signal: AbortSignal.abort() };
  const error = { name: 'TypeError', message: /"onError"; pass it to connect/ };
  assert.throws(() => nodes.client.queueConsumer('q', 't', options as never), error);
  const worker = nodes.client.queueConsumer('q', 't');
  await assert.rejects(nodes.finish(worker.handle(console.log, options)), error);
  await assert.rejects(nodes.finish(group.handleBatches(console.log, options)), error);
});

void test('an unknown option is an error', async (t) => {
  const { nodes, group } = await join(t, [0]);
  const { client } = nodes;
  const worker = client.queueConsumer('q', 't');
  const typo: object = { typo: 1 };
  const uses: (() => unknown)[] = [
    () => client.producer('t', typo),
    () => client.producer().flush(typo),
    () => client.consumer('t', typo),
    () => client.groupConsumer('g', 't', typo),
    () => client.transact(() => 1, typo),
    () => client.transact((tx) => tx.send('t', 'v', typo)),
    () => client.admin.createQueue('t', typo),
    () => client.admin.seekGroup('g', 't', {}, typo),
    () => client.admin.replayDeadLetter('t', 0, 0, typo),
    () => client.admin.scheduler('t').setSchedule('s', '* * * * *', 'v', typo),
    () => group.poll(typo),
    () => group.records(typo),
    () => worker.poll(typo),
    () => worker.messages(typo),
    () => json(undefined, typo),
  ];
  for (const use of uses) {
    const used = nodes.finish(Promise.resolve().then(use));
    await assert.rejects(used, /has no option "typo"/, String(use));
  }
});

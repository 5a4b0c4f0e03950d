// A topic in the place of the options is rejected before a consumer or producer starts.
import assert from 'node:assert/strict';
import { test } from 'node:test';

import type { Client } from '../src/client.js';
import { start } from './topic.js';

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

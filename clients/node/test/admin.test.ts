// Admin calls while nodes shut down, in simulated time.
import assert from 'node:assert/strict';
import { test } from 'node:test';

import type { Admin } from '../src/admin.js';
import { PulseError } from '../src/errors.js';
import type { Call } from '../src/net/connection.js';
import { calls, codes } from '../src/protocol/tables.js';
import { Nodes, ok } from './simulation.js';

const shuttingDown = new PulseError('SHUTTING_DOWN', 'refused');
const empty = { partitions: [], configs: [], topics: [], brokers: [], cursor: new Uint8Array() };

const cases: [keyof typeof calls, (admin: Admin) => Promise<unknown>][] = [
  ['createTopic', (admin) => admin.createTopic('t')],
  ['alterTopic', (admin) => admin.alterTopic('t', { partitions: 2 })],
  ['deleteTopic', (admin) => admin.deleteTopic('t')],
  ['alterQueue', (admin) => admin.pauseQueue('g')],
  ['describeTopic', (admin) => admin.describeTopic('t')],
  ['describeQueueConfig', (admin) => admin.queueConfig('g')],
  ['metadata', (admin) => admin.topics()],
];

for (const [name, use] of cases) {
  const call = calls[name] as Call<unknown, unknown>;

  void test(`${name} goes to the only node that is not shutting down`, async (t) => {
    const nodes = await Nodes.start(t);
    nodes.on(calls.ping, () => ok);
    nodes.on(call, (_, node) => (node < 3 ? shuttingDown : empty));
    nodes.resetLog();
    await nodes.finish(use(nodes.client.admin));
    assert.deepEqual(
      nodes.sent(call).map(({ node }) => node),
      [1, 2, 3],
    );
  });

  void test(`${name} fails at the request timeout if every node rejects it`, async (t) => {
    const nodes = await Nodes.start(t, { requestTimeout: 300 });
    nodes.on(calls.ping, () => ok);
    nodes.refuse(call, 'SHUTTING_DOWN');
    await assert.rejects(nodes.finish(use(nodes.client.admin)), { code: 'SHUTTING_DOWN' });
  });
}

for (const code of ['DISCONNECTED', 'TIMED_OUT'] as const) {
  void test(`a change is not sent again after ${code}`, async (t) => {
    const nodes = await Nodes.start(t);
    nodes.on(calls.ping, () => ok);
    nodes.refuse(calls.createTopic, code);
    await assert.rejects(nodes.finish(nodes.client.admin.createTopic('t')), { code });
    assert.equal(nodes.sent(calls.createTopic).length, 1);
  });
}

void test("a change follows its partition's or group's leader", async (t) => {
  const nodes = await Nodes.start(t);
  const leader = { nodeId: 2, leaderEpoch: 2, address: '127.0.0.1:2' };
  for (const call of [calls.deleteRecords, calls.deleteGroup] as Call<unknown, unknown>[]) {
    nodes.on(call, () => ({ logStartOffset: 1n }));
    nodes.rejectOnNode1(call, { code: codes.NOT_LEADER.number, text: '', leader });
  }
  assert.equal(await nodes.finish(nodes.client.admin.deleteRecords('t', 0, 1)), 1n);
  await nodes.finish(nodes.client.admin.deleteGroup('g'));
});

void test("a group's offsets fail if a partition has no leader, instead of showing no lag", async (t) => {
  const nodes = await Nodes.start(t, { requestTimeout: 300 });
  const partitions = [1, 0].map((leader) => ({ leader }));
  nodes.on(calls.metadata, () => ({ ...empty, topics: [{ name: 't', topicId: '', partitions }] }));
  const offsets = nodes.finish(nodes.client.admin.groupOffsets('g'));
  await assert.rejects(offsets, { code: 'PARTITION_UNAVAILABLE' });
});

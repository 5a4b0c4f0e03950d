// Work resumes after a temporary fault, and the log says so, in simulated time.
import assert from 'node:assert/strict';
import { test } from 'node:test';

import { connect } from '../src/client.js';
import { PulseError } from '../src/errors.js';
import { Settlement } from '../src/protocol/settle.js';
import { calls, codes } from '../src/protocol/tables.js';
import { Settler } from '../src/queue/settler.js';
import { Condition, ignore } from '../src/waiting.js';
import { ok, topicId } from './simulation.js';
import { open, read, start, warnings } from './topic.js';

void test('stopped partitions are reported once each, logged once, and resume', async (t) => {
  const [nodes, topic] = await start(t, 2);
  const log = warnings(t);
  const heal = nodes.refuse(calls.fetch, 'NOT_ALLOWED');
  const consumer = await open(nodes);
  for (const partition of [0, 1])
    await assert.rejects(consumer.poll(), { partition, stopped: true, temporary: true });
  await nodes.run(2100);
  assert.equal(nodes.sent(calls.fetch).length, 4);
  heal();
  topic.ends.set(0, 1n).set(1, 1n);
  assert.deepEqual((await read(nodes, consumer, 2)).sort(), ['0:0', '1:0']);
  assert.match(log.join('\n'), /^.*NOT_ALLOWED: refused; stopped until a retry.*\n.* works again$/);
});

void test('a topic that the user may no longer see does not count as deleted', async (t) => {
  const [nodes, topic] = await start(t, 1);
  warnings(t);
  const consumer = await open(nodes);
  const faults = [
    nodes.refuse(calls.fetch, 'UNKNOWN_TOPIC'),
    nodes.refuse(calls.metadata, 'NOT_ALLOWED'),
  ];
  consumer.seek('t', 0, 0);
  await assert.rejects(nodes.finish(consumer.poll()), { code: 'NOT_ALLOWED', temporary: true });
  for (const heal of faults) heal();
  topic.ends.set(0, 1n);
  assert.deepEqual(await read(nodes, consumer, 1), ['0:0']);
});

void test('retries are logged when they reach the longest backoff', async (t) => {
  const [nodes] = await start(t, 1);
  const log = warnings(t);
  const faults = [calls.fetch, calls.produce].map((call) => nodes.refuse(call, 'OVERLOADED'));
  const sent = nodes.client.producer().send('t', 'v');
  await open(nodes);
  assert.equal(log.length, 0);
  await nodes.run(2500);
  for (const heal of faults) heal();
  await nodes.run(2100);
  await sent;
  assert.deepEqual(log.sort(), [
    'retrying sending to topic "t" partition 0: OVERLOADED: refused',
    'retrying topic "t" partition 0: OVERLOADED: refused',
    'sending to topic "t" partition 0 works again',
    'topic "t" partition 0 works again',
  ]);
});

void test('a member reports a rejected heartbeat once, and keeps its partitions', async (t) => {
  const [nodes, topic] = await start(t, 1);
  const log = warnings(t);
  nodes.on(calls.heartbeat, () => ({}));
  const heal = nodes.refuse(calls.heartbeat, 'NOT_ALLOWED');
  const group = nodes.client.groupConsumer('g', 't');
  await assert.rejects(nodes.finish(group.poll()), { code: 'NOT_ALLOWED' });
  await nodes.run(100);
  heal();
  await nodes.run(400);
  topic.append(0);
  assert.deepEqual(await read(nodes, group, 1), ['0:0']);
  assert.match(log.join('\n'), /^.*"g" stopped: NOT_ALLOWED.*\n.*"g" works again$/);
});

void test('a member rejoins if a partition that it has lost stays assigned', async (t) => {
  const [nodes, topic] = await start(t, 1);
  warnings(t);
  nodes.on(calls.heartbeat, () => ({}));
  nodes.on(calls.commitOffset, () => ({ items: [{ error: { code: codes.STALE_EPOCH.number } }] }));
  topic.ends.set(0, 1n);
  const group = nodes.client.groupConsumer('g', 't');
  await read(nodes, group, 1);
  await assert.rejects(nodes.finish(group.commit()), { code: 'STALE_EPOCH' });
  assert.deepEqual(await read(nodes, group, 1), ['0:0']);
  assert.equal(nodes.sent(calls.joinGroup).length, 2);
});

void test("a worker's handler loop logs a temporary error, and continues", async (t) => {
  const [nodes] = await start(t, 4);
  const log = warnings(t);
  nodes.on(calls.heartbeat, () => ({}));
  nodes.on(calls.lease, () => ({ errors: [] }));
  const heal = nodes.refuse(calls.lease, 'NOT_ALLOWED');
  const worker = nodes.client.queueConsumer('q', 't');
  const handled = worker.handle(ignore);
  await nodes.run(100);
  assert.match(log.join(), /NOT_ALLOWED/);
  heal();
  nodes.resetLog();
  await nodes.run(2100);
  assert.equal(nodes.sent(calls.leaveGroup).length, 0);
  assert.equal(nodes.sent(calls.lease).flatMap((s) => s.request.add).length, 4);
  await nodes.finish(Promise.all([handled, worker.close()]));
});

for (const kind of ['groupConsumer', 'queueConsumer'] as const) {
  void test(`a loop that ignores a PartitionError ends with its member: ${kind}`, async (t) => {
    const [nodes] = await start(t, 1);
    warnings(t);
    nodes.on(calls.lease, () => ({ errors: [] }));
    const code = 'INVALID_REQUEST';
    for (const call of [calls.fetch, calls.lease]) nodes.refuse(call, code);
    const member = nodes.client[kind]('g', 't');
    for (const name of ['PartitionError', 'PulseError', 'PulseError'])
      await assert.rejects(nodes.finish<unknown>(member.poll()), { name, code });
  });
}

void test('an ack outlasts a rejected token from a function', async (t) => {
  const [nodes] = await start(t, 1, { token: () => 'token' });
  nodes.on(calls.settle, () => ({ ranges: [{ error: ok }] }));
  const heal = nodes.refuse(calls.settle, 'UNAUTHENTICATED');
  const who = { topic: 't', topicId, partition: 0, group: 'q', memberId: 'm' };
  const ack = { attempt: 1, outcome: Settlement.ack, delayMs: 0, reason: '' };
  const failure = new Promise((resolve) => {
    new Settler(nodes.cluster, who, new Condition()).add(0n, ack, resolve);
  });
  await nodes.run(50);
  heal();
  assert.equal(await nodes.finish(failure), undefined);
});

const tokenFaults: Record<string, [() => string | Promise<string>, RegExp]> = {
  'returns an expired token': [() => 'expired', /the broker rejected the token/],
  fails: [() => Promise.reject(new Error('no issuer')), /: the token function failed: no issuer/],
  hangs: [() => new Promise(ignore), /: the token function failed: no response within 50 ms/],
  'gets no response from the broker': [() => 'ignored', /no response within 50 ms \(connecting/],
};
for (const [name, [faulty, logged]] of Object.entries(tokenFaults)) {
  void test(`a consumer outlasts a token function that ${name}`, async (t) => {
    let token = faulty;
    const [nodes, topic] = await start(t, 1, { token: () => token(), connectTimeout: 50 });
    const log = warnings(t);
    const { hello } = await nodes.cluster.any();
    nodes.on(calls.hello, (_, nodeId) => ({ ...hello, nodeId, mechanisms: ['BEARER'] }));
    nodes.on(calls.auth, ({ data }) => {
      if (String(data) === 'expired') return new PulseError('UNAUTHENTICATED', '');
      return String(data) === 'valid' ? { data } : undefined;
    });
    topic.ends.set(0, 1n);
    const consumer = await open(nodes);
    assert.match(log.join(), logged);
    token = () => 'valid';
    assert.deepEqual(await read(nodes, consumer, 1), ['0:0']);
    assert.match(log.at(-1) ?? '', /works again/);
  });
}

void test('connect names a token function that outlasts its timeout', async (t) => {
  const [nodes] = await start(t, 1);
  const { hello } = await nodes.cluster.any();
  nodes.on(calls.hello, () => ({ ...hello, mechanisms: ['BEARER'] }));
  const connecting = connect('127.0.0.1:1', { token: () => new Promise(ignore), timeout: 100 });
  await assert.rejects(nodes.finish(connecting), {
    message: 'UNREACHABLE: the token function failed: no response within 100 ms',
  });
});

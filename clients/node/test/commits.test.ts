// commit() stores what it covers or fails, and repeated work is reported, in simulated time.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';

import { PulseError } from '../src/errors.js';
import { calls, codes } from '../src/protocol/tables.js';
import { ignore } from '../src/waiting.js';
import { handedOver, join, sleep } from './group.js';
import { batchAt, ok, topicId } from './simulation.js';
import { commits, read, reassign, start, warnings } from './topic.js';

const manual = { commitInterval: false } as const;
const stale = { code: 'STALE_EPOCH' };

for (const commitInterval of [false, 1000] as const) {
  void test(`commit() after a close stores the last poll: ${commitInterval}`, async (t) => {
    const { nodes, group } = await join(t, [2], { commitInterval });
    await nodes.finish(group.poll({ most: 2 }));
    await nodes.finish(group.close());
    assert.deepEqual(commits(nodes), []);
    await nodes.finish(group.commit());
    await nodes.finish(group.commit());
    assert.deepEqual(commits(nodes), ['0:2']);
  });
}

void test('commit() after a close keeps failing once a successor has taken over', async (t) => {
  const { nodes, group } = await join(t, [1], manual);
  await nodes.finish(group.poll());
  await nodes.finish(group.close());
  assert.deepEqual(await group.poll(), []);
  const error = { code: codes.STALE_EPOCH.number, text: '' };
  nodes.on(calls.commitOffset, () => ({ items: [{ error }] }));
  for (let i = 0; i < 2; i++) await assert.rejects(nodes.finish(group.commit()), stale);
});

void test("a close's revoke callback commits no running poll, and a later commit fails", async (t) => {
  const onRevoked = (): Promise<void> => group.commit();
  const { nodes, group } = await join(t, [2], { ...manual, onRevoked });
  group.ack(await nodes.finish(group.poll({ most: 1 })));
  await nodes.finish(group.poll({ most: 1 }));
  await nodes.finish(group.close());
  await assert.rejects(nodes.finish(group.commit()), stale);
  assert.deepEqual(commits(nodes), ['0:1']);
});

for (const outcome of ['stored', 'stored by the callback', 'taken over']) {
  void test(`commit() waits for the final commit of a close: ${outcome}`, async (t) => {
    const onRevoked = (): unknown => outcome === 'stored by the callback' && group.commit();
    const { nodes, group } = await join(t, [1], { onRevoked });
    const error = outcome === 'taken over' ? { code: codes.STALE_EPOCH.number, text: '' } : ok;
    nodes.on(calls.commitOffset, () => ({ items: [{ error }] }));
    const loop = async (): Promise<void> => {
      for await (const record of group) {
        assert.equal(record.offset, 0n);
        void group.close();
        await sleep(5);
        group.ack(record);
      }
      while (!commits(nodes).length) await setImmediate();
      await group.commit();
    };
    if (outcome === 'taken over') await assert.rejects(nodes.finish(loop()), stale);
    else await nodes.finish(loop());
    await nodes.finish(group.close());
    assert.deepEqual(new Set(commits(nodes)), new Set(['0:1']));
  });
}

void test('commit() after a close excludes the message at which a loop failed', async (t) => {
  const { nodes, group } = await join(t, [2], manual);
  const loop = async (): Promise<void> => {
    for await (const record of group) {
      if (!record.offset) {
        group.ack(record);
        continue;
      }
      await group.close(5);
      throw new Error('failed');
    }
  };
  await assert.rejects(nodes.finish(loop()), /failed/);
  await assert.rejects(nodes.finish(group.commit()), { code: 'UNFINISHED' });
  assert.deepEqual(commits(nodes), ['0:1']);
});

void test('a rebalance waits for an ack in manual mode, across reads that time out', async (t) => {
  const { nodes, group, log } = await join(t, [1], manual);
  const records = await nodes.finish(group.poll());
  reassign(nodes, []);
  for (let i = 0; i < 3; i++) {
    const timeout = new AbortController();
    void sleep(400).then(timeout.abort.bind(timeout));
    await nodes.finish(group.poll({ signal: timeout.signal }));
  }
  assert.ok(!handedOver(nodes));
  group.ack(records);
  await nodes.run(10);
  assert.deepEqual([handedOver(nodes), commits(nodes), log], [true, ['0:1'], []]);
});

for (const [ms, options] of [
  [1200, { ...manual, rebalanceTimeout: 1400 }],
  [20, { ...manual, onRevoked: ignore }],
] as const) {
  void test(`a rebalance that gets no ack ends within ${ms} ms, and warns`, async (t) => {
    const { nodes, group, log } = await join(t, [1], options);
    await nodes.finish(group.poll());
    reassign(nodes, []);
    void group.poll();
    await nodes.run(ms);
    assert.ok(handedOver(nodes));
    assert.match(log.join(), /moved before its messages were committed.*"g".*partition 0/);
  });
}

void test("a new group's first commit succeeds after an earlier poll's partition has moved", async (t) => {
  const [nodes, topic] = await start(t, 1);
  nodes.on(calls.heartbeat, () => ({}));
  nodes.on(calls.fetchOffsets, () => ({ items: [{ error: ok, committed: -1n, lastEpoch: -1 }] }));
  const group = nodes.client.groupConsumer('g', 't', { ...manual, rebalanceTimeout: 400 });
  await nodes.run(50);
  topic.ends.set(0, 1n);
  topic.push(0, { batches: batchAt(0n) });
  assert.equal((await nodes.finish(group.poll())).length, 1);
  reassign(nodes, []);
  const timeout = new AbortController();
  void sleep(400).then(timeout.abort.bind(timeout));
  await nodes.finish(group.poll({ signal: timeout.signal }));
  assert.ok(handedOver(nodes));
  await nodes.finish(group.commit());
});

for (const commitStart of [undefined, true, false]) {
  void test(`a latest start is stored by default: commitStart ${commitStart}`, async (t) => {
    const [nodes] = await start(t, 1);
    const log = warnings(t);
    nodes.on(calls.describeTopic, () => ({ topicId, partitions: [{}] }));
    nodes.on(calls.fetchOffsets, () => ({ items: [{ error: ok, committed: -1n, lastEpoch: -1 }] }));
    const option = commitStart === undefined ? {} : { commitStart };
    const group = nodes.client.groupConsumer('g', 't', { ...manual, start: 'latest', ...option });
    await nodes.run(50);
    await nodes.finish(group.close());
    assert.deepEqual(commits(nodes), commitStart === false ? [] : ['0:0']);
    assert.deepEqual(log, []);
  });
}

for (const at of ['latest', new Date(0)] as const) {
  void test(`the start ${JSON.stringify(at)} is sent again if its commit fails`, async (t) => {
    const [nodes] = await start(t, 1);
    nodes.on(calls.heartbeat, () => ({}));
    nodes.on(calls.describeTopic, () => ({ topicId, partitions: [{}] }));
    nodes.on(calls.fetchOffsets, () => ({ items: [{ error: ok, committed: -1n, lastEpoch: -1 }] }));
    const recover = nodes.refuse(calls.commitOffset, 'TIMED_OUT');
    nodes.client.groupConsumer('g', 't', { ...manual, start: at });
    await nodes.run(50);
    recover();
    nodes.resetLog();
    await nodes.run(500);
    assert.deepEqual(commits(nodes), ['0:0']);
  });
}

void test('a consumer that outlasts its poll interval warns', async (t) => {
  const { nodes, group, log } = await join(t, [1], { pollInterval: 100 });
  await nodes.finish(group.poll());
  await nodes.run(150);
  assert.match(log.join(), /group "g" because the application did not poll .* 100 ms/);
});

void test('a consumer that the broker removes warns', async (t) => {
  const { nodes, log } = await join(t, [0]);
  nodes.on(calls.heartbeat, () => new PulseError('UNKNOWN_MEMBER', ''));
  await nodes.run(5);
  assert.match(log.join(), /no longer in its group "g", and is rejoining: the broker removed it/);
});

void test("a group's first poll has 100 messages", async (t) => {
  const { nodes, group } = await join(t, [600]);
  assert.equal((await read(nodes, group, 1)).length, 100);
  assert.equal((await read(nodes, group, 1)).length, 400);
});

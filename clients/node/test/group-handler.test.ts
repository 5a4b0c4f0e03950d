// Only a handler's successful return finishes a message, in simulated time.
import assert from 'node:assert/strict';
import { test } from 'node:test';

import { prepare } from '../src/produce/message.js';
import { calls } from '../src/protocol/tables.js';
import { Builder } from '../src/records/builder.js';
import { codecFor } from '../src/records/codec.js';
import type { ConsumerRecord } from '../src/records/record.js';
import { ignore, Latch } from '../src/waiting.js';
import { handedOver, join, sleep } from './group.js';
import { batchAt } from './simulation.js';
import { commits, reassign } from './topic.js';

const label = (r: ConsumerRecord): string => `${r.partition}:${String(r.offset)}`;

void test('a failure ends the loop, and the next loop starts at that message', async (t) => {
  const { nodes, group } = await join(t, [5]);
  const seen: string[] = [];
  const failing = group.handle((record) => {
    if (record.offset === 3n) throw new Error('failed');
  });
  await assert.rejects(nodes.finish(failing), /failed/);
  await nodes.finish(group.commit());
  assert.deepEqual(commits(nodes), ['0:3']);
  await nodes.finish(
    group.handle((record) => {
      if (seen.push(label(record)) === 2) void group.close();
    }),
  );
  await nodes.finish(group.close());
  assert.deepEqual(seen, ['0:3', '0:4']);
  assert.deepEqual(commits(nodes), ['0:3', '0:5']);
});

void test('a failed batch is not committed, even if the handler has emptied it', async (t) => {
  const { nodes, group } = await join(t, [5]);
  const seen: string[] = [];
  const handler = (records: ConsumerRecord[]): void => {
    if (seen.push(records.splice(0).map(label).join()) === 2) throw new Error('failed');
  };
  await assert.rejects(nodes.finish(group.handleBatches(handler, { batchSize: 2 })), /failed/);
  await nodes.finish(group.close());
  assert.deepEqual(seen, ['0:0,0:1', '0:2,0:3']);
  assert.deepEqual(commits(nodes), ['0:2']);
});

void test('batches without a size start small and grow', async (t) => {
  const { nodes, group } = await join(t, [600]);
  const sizes: number[] = [];
  void group.handleBatches((records) => sleep(sizes.push(records.length)));
  await nodes.run(50);
  assert.deepEqual(sizes, [100, 400, 100]);
});

void test('a hung partition blocks no other, and nothing commits its message', async (t) => {
  const { nodes, group, log } = await join(t, [3, 3], { concurrency: 3 });
  const seen: string[] = [];
  const hung = new Latch();
  let signal: AbortSignal | undefined;
  const loop = group.handle(async (record, context) => {
    seen.push(label(record));
    if (record.partition) return;
    ({ signal } = context);
    await group.commit();
    await hung.wait();
  });
  await nodes.run(50);
  assert.deepEqual(seen, ['0:0', '1:0', '1:1', '1:2']);
  await assert.rejects(group.poll(), TypeError);
  await assert.rejects(group.records().next(), TypeError);
  await assert.rejects(group.handle(ignore), TypeError);
  await nodes.finish(Promise.all([group.close(20), loop]));
  assert.ok(signal?.aborted);
  hung.set();
  await nodes.run(5);
  await nodes.finish(group.commit());
  assert.deepEqual(commits(nodes), ['1:3']);
  assert.match(log.join(), /closed before a message was finished/);
});

void test('after a failure, running calls finish and no others start', async (t) => {
  const { nodes, group } = await join(t, [2, 2], { concurrency: 2 });
  const loop = group.handle(async ({ partition }) => {
    await sleep(partition ? 10 : 50);
    if (partition) throw new Error('failed');
  });
  await assert.rejects(nodes.finish(loop), /failed/);
  await nodes.finish(group.close());
  assert.deepEqual(commits(nodes), ['0:1']);
});

for (const ending of ['close', 'abort'] as const) {
  void test(`a running call finishes, and no other starts: ${ending}`, async (t) => {
    const { nodes, group, log } = await join(t, [3]);
    const stop = new AbortController();
    const loop = group.handle(() => sleep(50), { signal: stop.signal });
    await nodes.run(10);
    if (ending === 'close') void group.close();
    else stop.abort();
    await nodes.finish(loop);
    await nodes.finish(group.close());
    assert.deepEqual([commits(nodes), log], [['0:1'], []]);
  });
}

void test('a seek during a call decides which message comes next', async (t) => {
  const { nodes, group } = await join(t, [5]);
  const seen: string[] = [];
  void group.handle((record) => {
    if (seen.push(label(record)) === 1) group.seek('t', 0, 3);
  });
  await nodes.run(50);
  assert.deepEqual(seen, ['0:0', '0:3', '0:4']);
});

void test('a rebalance waits for a running call', async (t) => {
  const { nodes, group, log } = await join(t, [3]);
  void group.handle(() => sleep(100));
  await nodes.run(5);
  reassign(nodes, []);
  await nodes.run(50);
  assert.ok(!handedOver(nodes));
  await nodes.run(100);
  assert.deepEqual([handedOver(nodes), commits(nodes), log], [true, ['0:1'], []]);
});

void test('a partition that is lost and regained has one call at a time', async (t) => {
  const { nodes, group, log } = await join(t, [1], { concurrency: 2, rebalanceTimeout: 40 });
  const events: string[] = [];
  void group.handle(async (_, { signal }) => {
    events.push('start');
    await sleep(200);
    events.push(signal.aborted ? 'canceled' : 'end');
    signal.throwIfAborted();
  });
  await nodes.run(5);
  reassign(nodes, [0], 3n);
  await nodes.run(500);
  assert.deepEqual(events, ['start', 'canceled', 'start', 'end']);
  assert.match(log.join(), /moved before its messages were committed/);
});

void test('a call that outlasts the poll interval leaves the group until it returns', async (t) => {
  const { nodes, group, log } = await join(t, [1, 100], { concurrency: 2, pollInterval: 100 });
  void group.handle(({ partition, offset }) => sleep(partition && offset < 10n ? 5 : 300));
  await nodes.run(290);
  assert.match(log.join(), /group "g" because a handler did not return in time/);
  assert.deepEqual(
    [nodes.sent(calls.leaveGroup).length, nodes.sent(calls.joinGroup).length],
    [1, 1],
  );
  await nodes.run(1100);
  assert.ok(nodes.sent(calls.joinGroup).length > 1);
});

for (const fails of [false, true]) {
  void test(`a hung call is repeated, and its late ${fails ? 'error' : 'success'} is ignored`, async (t) => {
    const { nodes, group } = await join(t, [2], { concurrency: 3, pollInterval: 5000 });
    const running: Latch[] = [];
    void group.handle(async (_, { signal }) => {
      const end = new Latch();
      running.push(end);
      await end.until(() => end.isSet);
      if (fails) signal.throwIfAborted();
    });
    await nodes.run(7000);
    assert.equal(running.length, 2);
    running[0]?.set();
    await nodes.run(1100);
    assert.deepEqual([running.length, commits(nodes)], [2, []]);
    running[1]?.set();
    await nodes.run(1100);
    assert.deepEqual([running.length, commits(nodes)], [3, ['0:1']]);
    running[2]?.set();
  });
}

void test('two hung calls block only their partition', async (t) => {
  const { nodes, topic, group, log } = await join(t, [1, 0], { concurrency: 3, pollInterval: 100 });
  const [seen, stop] = [[] as string[], new AbortController()];
  const handler = (record: ConsumerRecord): Promise<void> => {
    seen.push(label(record));
    return sleep(record.partition ? 5 : 100_000);
  };
  group.handle(handler, { signal: stop.signal }).catch(ignore);
  await nodes.run(3000);
  assert.equal(nodes.sent(calls.joinGroup).length, 3);
  for (const partition of [0, 1]) topic.push(partition, { batches: batchAt(0n) });
  await nodes.run(1500);
  assert.deepEqual([seen, commits(nodes)], [['0:0', '0:0', '1:0'], ['1:1']]);
  assert.equal(log.filter((line) => line.includes('two calls of a partition are hung')).length, 1);
  stop.abort();
  await nodes.run(1500);
  assert.deepEqual(
    [nodes.sent(calls.leaveGroup).length, nodes.sent(calls.joinGroup).length],
    [3, 3],
  );
});

for (const code of ['NOT_ALLOWED', 'UNKNOWN_TOPIC', 'CORRUPT_RECORD'] as const) {
  void test(`only an error that needs a decision ends the loop: ${code}`, async (t) => {
    const { nodes, group, log } = await join(t, [1]);
    const faults = [nodes.refuse(calls.fetch, code)];
    if (code === 'UNKNOWN_TOPIC') faults.push(nodes.refuse(calls.metadata, code));
    group.seek('t', 0, 0);
    const loop = nodes.finish(group.handle(() => void group.close()));
    if (code === 'CORRUPT_RECORD') return assert.rejects(loop, { code });
    for (const heal of faults) setTimeout(heal, 100);
    await loop;
    await nodes.finish(group.close());
    assert.deepEqual(commits(nodes), ['0:1']);
    assert.match(log.join(), new RegExp(code));
  });
}

for (const [name, stored, quickOnes, batchSize] of [
  ['small stored batches', 'singly', 0, 0],
  ['a large stored batch', 'together', 0, 0],
  ['a handler that slows down', 'together', 100, 0],
  ['a batch handler', 'together', 0, 4],
] as const) {
  void test(`a backlog does not starve another partition: ${name}`, async (t) => {
    const { nodes, topic, group } = await join(t, [stored === 'singly' ? 300 : 0, 0]);
    if (stored === 'together') {
      const builder = new Builder();
      for (let i = 0; i < 300; i++) builder.add(prepare('v', {}), 1 << 20);
      topic.ends.set(0, 300n);
      const batches = builder.build(codecFor('none'), { producerId: -1n, producerEpoch: -1 }, -1);
      topic.push(0, { batches });
    }
    const seen: string[] = [];
    const handler = async (record: ConsumerRecord): Promise<void> => {
      if (seen.push(label(record)) > quickOnes) await sleep(50);
    };
    const each = async (records: ConsumerRecord[]): Promise<void> => {
      for (const record of records) await handler(record);
    };
    void (batchSize ? group.handleBatches(each, { batchSize }) : group.handle(handler));
    nodes.stepMs = 5;
    await nodes.run(200);
    topic.append(1);
    await nodes.run(1500);
    assert.ok(seen.includes('1:0'));
    const backlog = seen.filter((text) => text !== '1:0');
    assert.ok(backlog.length > quickOnes + 20, `handled only ${backlog.length} messages`);
    assert.deepEqual(
      backlog,
      backlog.map((_, offset) => `0:${offset}`),
    );
  });
}

void test('a close warns before it returns if the last commit gets no response', async (t) => {
  const { nodes, group, log } = await join(t, [1]);
  nodes.on(calls.commitOffset, () => undefined);
  void group.handle(ignore);
  await nodes.run(10);
  await nodes.finish(group.close(20));
  assert.match(log.join(), /closed before its finished messages were committed/);
});

for (const commitInterval of [1000, false] as const) {
  void test(`a loop or handler continues after a poll, with commitInterval ${commitInterval}`, async (t) => {
    const { nodes, group } = await join(t, [4], { commitInterval });
    const poll = (): Promise<ConsumerRecord[]> => nodes.finish(group.poll({ most: 1 }));
    const records = await poll();
    group.ack(records);
    const loop = group.records();
    records.push((await nodes.finish(loop.next())).value as ConsumerRecord);
    await nodes.finish(group.commit());
    await nodes.finish(loop.return());
    records.push(...(await poll()));
    group.ack(records);
    const handling = group.handle((record) => {
      records.push(record);
      void group.close();
    });
    await nodes.finish(handling);
    assert.deepEqual(
      records.map((record) => record.offset),
      [0n, 1n, 2n, 3n],
    );
  });
}

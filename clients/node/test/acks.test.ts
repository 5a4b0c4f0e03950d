// Only an ack finishes a message of a loop or poll, in simulated time.
import assert from 'node:assert/strict';
import { test } from 'node:test';

import { codes } from '../src/protocol/tables.js';
import type { ConsumerRecord } from '../src/records/record.js';
import { Backoff, ignore } from '../src/waiting.js';
import { handedOver, join, sleep } from './group.js';
import { batchAt } from './simulation.js';
import { commits, read, reassign } from './topic.js';

const manual = { commitInterval: false } as const;
const unfinished = { code: 'UNFINISHED', retriable: false, temporary: false };

void test('a second of two concurrent polls fails, and nothing is committed', async (t) => {
  const { nodes, topic, group } = await join(t, [0]);
  const second = Promise.all([group.poll({ most: 1 }), group.poll({ most: 1 })]);
  await nodes.run(5);
  for (let i = 0; i < 2; i++) topic.append(0);
  await assert.rejects(nodes.finish(second), unfinished);
  await nodes.finish(group.close());
  assert.deepEqual(commits(nodes), []);
});

void test('the error names the message, the ack and manual mode', async (t) => {
  const { nodes, group } = await join(t, [1]);
  await nodes.finish(group.poll());
  await assert.rejects(group.poll(), {
    message: /t\/0 offset 0 was not acked .* consumer.ack\(record\) .* skip .* commitInterval/,
  });
  assert.deepEqual(await read(nodes, group, 1), ['0:0']);
});

void test('a handler does not start while a poll is open', async (t) => {
  const { nodes, group } = await join(t, [1]);
  await nodes.finish(group.poll());
  await assert.rejects(group.handle(ignore), unfinished);
  await nodes.finish(group.handle(() => void group.close()));
  await nodes.finish(group.close());
  assert.deepEqual(commits(nodes), ['0:1']);
});

void test('a list of acks may have gaps and several partitions', async (t) => {
  const { nodes, group } = await join(t, [4, 2], manual);
  const records = await nodes.finish(group.poll());
  records.push(...(await nodes.finish(group.poll())));
  group.ack(records.filter(({ offset }) => offset !== 2n));
  await nodes.finish(group.close());
  assert.deepEqual(commits(nodes).sort(), ['0:2', '1:2']);
});

for (const acked of [true, false]) {
  void test(`the message at which a loop exits can be acked until the next read: ${acked}`, async (t) => {
    const { nodes, group } = await join(t, [3], manual);
    const rows: ConsumerRecord[] = [];
    const collect = async (): Promise<void> => {
      for await (const record of group) if (rows.push(record) === 2) break;
    };
    await nodes.finish(collect());
    group.ack(acked ? rows : rows.slice(0, 1));
    assert.deepEqual(await read(nodes, group, 1), [acked ? '0:2' : '0:1']);
  });
}

void test('a rebalance does not wait for the message at which a loop has exited', async (t) => {
  const { nodes, group } = await join(t, [1]);
  const loop = group.records();
  await nodes.finish(loop.next());
  await loop.return();
  reassign(nodes, []);
  await nodes.run(20);
  assert.deepEqual([handedOver(nodes), commits(nodes)], [true, []]);
});

void test("a revoke callback can ack a collector's messages", async (t) => {
  const rows: ConsumerRecord[] = [];
  const onRevoked = (): void => {
    group.ack(rows);
  };
  const { nodes, group, log } = await join(t, [2], { ...manual, onRevoked });
  rows.push(...(await nodes.finish(group.poll())));
  reassign(nodes, []);
  await nodes.run(20);
  assert.ok(!handedOver(nodes));
  void group.poll();
  await nodes.run(20);
  assert.deepEqual([handedOver(nodes), commits(nodes), log], [true, ['0:2'], []]);
});

void test('only a message that stays open for the poll interval fails a read', async (t) => {
  const { nodes, topic, group } = await join(t, [1], { ...manual, pollInterval: 200 });
  const first = await nodes.finish(group.poll());
  await nodes.run(100);
  topic.append(0);
  await nodes.finish(group.poll());
  group.ack(first);
  nodes.resetLog();
  await assert.rejects(nodes.finish(group.poll()), { ...unfinished, message: /offset 1 / });
  assert.ok(nodes.ms >= 195 && nodes.ms <= 205, `expected about 200 ms, got ${nodes.ms}`);
  assert.deepEqual(await read(nodes, group, 1), ['0:1']);
});

for (const ending of ['close', 'rebalance'] as const) {
  void test(`in manual mode, only a commit stores a handler's progress: ${ending}`, async (t) => {
    const { nodes, topic, group } = await join(t, [3], manual);
    const rows: ConsumerRecord[] = [];
    void group.handle((record) => rows.push(record));
    await nodes.run(1100);
    assert.deepEqual([rows.length, commits(nodes)], [3, []]);
    assert.ok(rows[0]);
    await nodes.finish(group.commitRecord(rows[0]));
    await nodes.finish(group.commit());
    topic.append(0);
    await nodes.run(1100);
    if (ending === 'close') void group.close();
    else reassign(nodes, []);
    await nodes.run(50);
    assert.deepEqual([rows.length, commits(nodes)], [4, ['0:1', '0:3']]);
  });
}

void test('commit() after a break stores the acks, and fails for the unacked message', async (t) => {
  const { nodes, group } = await join(t, [2]);
  const loop = async (): Promise<void> => {
    for await (const record of group) {
      if (record.offset === 1n) break;
      group.ack(record);
    }
  };
  await nodes.finish(loop());
  await assert.rejects(nodes.finish(group.commit()), { ...unfinished, message: /offset 1 / });
  assert.deepEqual(commits(nodes), ['0:1']);
  assert.deepEqual(await read(nodes, group, 1), ['0:1']);
});

void test('in manual mode, the periodic commit stores the acks inside a handler', async (t) => {
  const { nodes, group } = await join(t, [5], manual);
  const rows: ConsumerRecord[] = [];
  void group.handle((record) => {
    if (rows.push(record) === 3) group.ack(rows.splice(0));
  });
  await nodes.run(1100);
  assert.deepEqual(commits(nodes), ['0:3']);
  group.ack(rows.slice(1));
  await nodes.run(1100);
  assert.deepEqual(commits(nodes), ['0:3']);
  group.ack(rows);
  await nodes.finish(group.close());
  assert.deepEqual(commits(nodes), ['0:3', '0:5']);
});

for (const how of ['ack', 'a list of acks', 'commitRecord', 'transaction']) {
  void test(`a late ${how} doesn't finish the record that replaced a truncated one`, async (t) => {
    const { nodes, topic, group } = await join(t, [1], manual);
    const [old] = await nodes.finish(group.poll());
    assert.ok(old);
    const truncation = { epoch: 1, endOffset: 0n };
    topic.ends.set(0, 0n);
    const error = { code: codes.OFFSET_OUT_OF_RANGE.number, text: '', truncation };
    topic.push(0, { batches: Buffer.of(), error });
    await assert.rejects(nodes.finish(group.poll()), { offset: 0n });
    await nodes.run(100);
    topic.push(0, { batches: batchAt(0n, 1, 2) });
    const records = await nodes.finish(group.poll());

    if (how === 'commitRecord')
      await assert.rejects(nodes.finish(group.commitRecord(old)), unfinished);
    else if (how === 'transaction') assert.throws(() => group.claim(old, {}), /truncated/);
    else group.ack(how === 'ack' ? old : [old]);
    await nodes.run(1100);
    assert.deepEqual(commits(nodes), []);
    group.ack([...records]);
    await nodes.finish(group.close());
    assert.deepEqual(commits(nodes), ['0:1']);
  });
}

void test('an ack of a poll that the application has changed covers only what is left', async (t) => {
  const { nodes, group } = await join(t, [3]);
  const records = await nodes.finish(group.poll());
  records.copyWithin(1, 2);
  group.ack(records);
  await nodes.finish(group.close());
  assert.deepEqual(commits(nodes), ['0:1']);
});

void test('a read backs off after a second UNFINISHED, until a message is acked', async (t) => {
  t.mock.method(Backoff.prototype, 'next', () => 300);
  const { nodes, group } = await join(t, [3]);
  const readTwice = async (): Promise<boolean> => {
    nodes.resetLog();
    await nodes.finish(group.poll({ most: 1 }));
    await assert.rejects(nodes.finish(group.poll()), unfinished);
    return nodes.ms >= 250;
  };
  assert.deepEqual([await readTwice(), await readTwice(), await readTwice()], [false, false, true]);

  nodes.resetLog();
  const timeout = new AbortController();
  void sleep(10).then(timeout.abort.bind(timeout));
  assert.deepEqual(await nodes.finish(group.poll(timeout)), []);
  assert.ok(nodes.ms < 50, 'expected the signal to end the backoff');

  await read(nodes, group, 1);
  group.seek('t', 0, 2);
  assert.deepEqual([await readTwice(), await readTwice()], [false, false]);
});

// What a poll returns, what the buffer keeps and what a group commits, in simulated time.
import assert from 'node:assert/strict';
import { Readable, Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { test } from 'node:test';

import { Budget } from '../src/consume/budget.js';
import { Inbox } from '../src/consume/inbox.js';
import { Partition } from '../src/consume/partition.js';
import { calls } from '../src/protocol/tables.js';
import { layout } from '../src/records/batch.js';
import { crc32c } from '../src/records/crc.js';
import { ignore } from '../src/waiting.js';
import { batchAt, ok, topicId } from './simulation.js';
import { batchBytes, commits, open, read, start } from './topic.js';

const deferredStart = { start: 'latest', commitInterval: false, commitStart: false } as const;

/** Returns a batch that covers one offset and has no record. */
function gapAt(offset: bigint): Buffer {
  const batch = batchAt(offset).subarray(0, layout.records);
  batch.writeInt32BE(layout.records - layout.epoch, layout.length);
  batch.writeInt32BE(0, layout.count);
  batch.writeUInt32BE(crc32c(batch.subarray(layout.attributes)), layout.crc);
  return batch;
}

for (const mode of ['pull', 'push'] as const) {
  void test(`a poll combines one partition's pushes, up to its limit: ${mode}`, async (t) => {
    const [nodes, topic] = await start(t, 2);
    const group = nodes.client.groupConsumer('g', 't', { mode });
    await nodes.run(50);
    for (let i = 0; i < 10; i++) topic.append(i % 2);
    assert.equal((await nodes.finish(group.poll({ most: 3 }))).length, 3);
    await nodes.finish(group.commit());
    assert.deepEqual(commits(nodes), ['0:3']);
    assert.deepEqual(await read(nodes, group, 1), ['0:3', '0:4']);
    assert.equal((await read(nodes, group, 1)).length, 5);
  });

  void test(`a pause keeps records until another partition needs the space: ${mode}`, async (t) => {
    const [nodes, topic] = await start(t, 2);
    const size = 4 * batchBytes;
    const consumer = await open(nodes, { mode, fetchBytes: size, bufferBytes: size });
    for (let i = 0; i < 3; i++) topic.append(0);
    nodes.resetLog();
    consumer.pause('t', 0);
    await nodes.run(20);
    consumer.resume('t', 0);
    assert.equal((await nodes.finish(consumer.poll({ most: 1 })))[0]?.offset, 0n);
    assert.equal(nodes.requestCount, 0);

    consumer.pause('t', 0);
    const polled = consumer.poll();
    await nodes.run(20);
    assert.deepEqual([...topic.cookies.keys()], [1]);
    consumer.resume('t', 0);
    await nodes.run(20);
    if (mode === 'push') topic.push(0, { batches: batchAt(1n) });
    assert.equal((await nodes.finish(polled))[0]?.offset, 1n);
  });
}

void test("a new record waits for one turn of another partition's backlog", async (t) => {
  const [nodes, topic] = await start(t, 2);
  topic.ends.set(0, 1000n);
  const consumer = await open(nodes, { fetchBytes: 2 * batchBytes });
  topic.append(1);
  assert.deepEqual(await read(nodes, consumer, 3), ['0:0', '0:1', '1:0']);
});

void test('small pushes share memory, and keep no network buffer alive', (t) => {
  const budget = new Budget(1 << 20, 1 << 20, ignore);
  const use = t.mock.method(budget, 'use');
  const inbox = new Inbox(budget, 1 << 20, ignore);
  const p = new Partition({ topic: 't', topicId, partition: 0 });
  const received = Buffer.alloc(64 << 10);
  for (let i = 0n; i < 5000; i++) inbox.add(p, received.subarray(0, batchAt(i).copy(received)));
  const charged = use.mock.calls.reduce((sum, call) => sum + call.arguments[0], 0);
  assert.ok(charged > p.bufferedBytes && charged < 1.2 * p.bufferedBytes, `charged ${charged}`);
  for (let i = 0n; i < 5000; i++) assert.equal(inbox.open(p) && inbox.pop()?.offset, i);
});

void test('a gap is committed once the record before it is acked', async (t) => {
  const [nodes, topic] = await start(t, 1);
  const group = nodes.client.groupConsumer('g', 't', { commitInterval: 10 });
  await nodes.run(50);
  topic.append(0);
  const records = await nodes.finish(group.poll());
  topic.push(0, { batches: gapAt(1n) });
  await nodes.run(30);
  assert.deepEqual(commits(nodes), []);
  group.ack(records);
  await nodes.run(30);
  topic.push(0, { batches: gapAt(2n) });
  await nodes.run(30);
  assert.deepEqual(commits(nodes), ['0:2', '0:3']);
});

void test('the first manual commit includes gaps and start positions', async (t) => {
  const [nodes, topic] = await start(t, 3);
  nodes.on(calls.describeTopic, () => ({ topicId, partitions: [{}, {}, {}] }));
  nodes.on(calls.fetchOffsets, () => ({ items: [{ error: ok, committed: -1n, lastEpoch: -1 }] }));
  const group = nodes.client.groupConsumer('g', 't', deferredStart);
  await nodes.run(50);
  for (const partition of [0, 1])
    topic.push(partition, { batches: Buffer.concat([batchAt(0n), gapAt(1n)]) });
  topic.push(2, { batches: gapAt(0n) });
  const [record] = await nodes.finish(group.poll());
  await nodes.finish(group.poll());
  assert.deepEqual(commits(nodes), []);
  assert.ok(record);
  await nodes.finish(group.commitRecord(record));
  assert.deepEqual(commits(nodes).sort(), ['0:2', '1:0', '2:1']);
});

void test('a member returns no record after its session has expired', async (t) => {
  const [nodes, topic] = await start(t, 1);
  const group = nodes.client.groupConsumer('g', 't');
  await nodes.run(50);
  topic.append(0);
  const later = performance.now() + 30_000; // the process was suspended, so no timer has fired
  const clock = t.mock.method(performance, 'now', () => later);
  const stop = new AbortController();
  const polled = group.poll({ signal: stop.signal });
  await nodes.run(5);
  stop.abort();
  clock.mock.restore();
  assert.deepEqual(await polled, []);
});

for (const [ms, second] of [
  [1, 400],
  [149, 50],
] as const) {
  void test(`polls with a limit grow only if they fit the poll interval: ${ms} ms`, async (t) => {
    const [nodes, topic] = await start(t, 1);
    const group = nodes.client.groupConsumer('g', 't', { pollInterval: 300 });
    await nodes.run(50);
    const batches = Array.from({ length: 1200 }, (_, i) => batchAt(BigInt(i)));
    topic.push(0, { batches: Buffer.concat(batches) });
    const first = await nodes.finish(group.poll({ most: 1000 }));
    assert.equal(first.length, 100);
    group.ack(first);
    await nodes.run(ms);
    assert.equal((await nodes.finish(group.poll({ most: 1000 }))).length, second);
  });
}

void test('the stored start position is not after a seek', async (t) => {
  const [nodes, topic] = await start(t, 2);
  nodes.on(calls.describeTopic, () => ({ topicId, partitions: [{}, {}] }));
  nodes.on(calls.fetchOffsets, () => ({ items: [{ error: ok, committed: -1n, lastEpoch: -1 }] }));
  nodes.on(calls.listOffsets, ({ items }) => ({
    items: items.map(() => ({ error: ok, offset: 9n })),
  }));
  const group = nodes.client.groupConsumer('g', 't', deferredStart);
  await nodes.run(50);
  group.seek('t', 1, 2);
  topic.push(0, { batches: batchAt(9n) });
  const [record] = await nodes.finish(group.poll());
  assert.ok(record);
  await nodes.finish(group.commitRecord(record));
  assert.deepEqual(commits(nodes).sort(), ['0:10', '1:2']);
});

for (const piped of [false, true]) {
  for (let awaits = 0; awaits < 12; awaits++) {
    const name = `${piped ? 'piped' : 'direct'}, after ${awaits} awaits`;
    void test(`commit() excludes a record on its way to the sink: ${name}`, async (t) => {
      const [nodes, topic] = await start(t, 1);
      t.mock.method(process, 'emitWarning', ignore);
      const group = nodes.client.groupConsumer('g', 't', { commitInterval: false });
      await nodes.run(50);
      for (let i = 0; i < 2; i++) topic.append(0);
      const save = async (): Promise<void> => {
        for (let i = 0; i < awaits; i++) await Promise.resolve();
        await group.commit();
        throw new Error('crashed');
      };
      const sink = new Writable({
        objectMode: true,
        write: (_, __, done) => void save().catch(done),
      });
      await assert.rejects(
        nodes.finish(pipeline(piped ? Readable.from(group) : group, sink)),
        /crashed|UNFINISHED/,
      );
      assert.ok(!commits(nodes).includes('0:2'), 'expected no commit of the second record');
    });
  }
}

// Transactions in the cases that the conformance scenarios cannot show.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';

import { connect, type ConsumerRecord, type PulseError, type Result } from 'pulsemq';

import { startBroker } from './broker.js';

const broker = await startBroker();
const results: (Result | PulseError)[] = [];
const client = await connect(broker.address, {
  interceptors: [
    { onSend: (topic) => (topic === 'split' ? (r) => void results.push(r) : undefined) },
  ],
});
after(() => client.close().then(broker.stop));

async function fill(topic: string, ...values: string[]): Promise<void> {
  await client.admin.createTopic(topic, { partitions: 1, config: { 'queue.backoff.ms': '1' } });
  const producer = client.producer();
  await Promise.all(values.map((value) => producer.send(topic, value)));
}

async function first(records: Promise<ConsumerRecord[]>): Promise<ConsumerRecord> {
  const [record] = await records;
  assert.ok(record);
  return record;
}

void test('a record is acknowledged in the group that is named', async () => {
  await fill('shared', 'a');
  await using one = client.groupConsumer('one', 'shared', { commitInterval: false });
  await using two = client.groupConsumer('two', 'shared', { commitInterval: false });
  const [fromOne, fromTwo] = await Promise.all([first(one.poll()), first(two.poll())]);
  await assert.rejects(
    client.transact((tx) => tx.ack(fromOne as never)),
    { code: 'TRANSACTION_ABORTED', message: /and the group consumer/ },
  );
  await client.transact((tx) => tx.ack(fromTwo, two));
  await assert.rejects(
    client.transact((tx) => tx.ack(fromTwo, two)),
    /already committed/,
  );
  await client.transact((tx) => tx.ack({ ...fromOne }, one));
});

void test('a loop that exits after an abort resumes at the aborted record', async () => {
  await fill('loop', 'a', 'b', 'c');
  await using group = client.groupConsumer('loop', 'loop');
  const seen: string[] = [];
  const refused = new Error('refused');
  const consume = async (): Promise<void> => {
    for await (const record of group) {
      await client.transact(async (tx) => {
        await tx.ack(record, group);
        if (seen.push(String(record.value)) === 2) throw refused;
      });
      if (seen.length === 4) break;
    }
  };
  await assert.rejects(consume(), (e) => e === refused);
  await consume();
  assert.deepEqual(seen, ['a', 'b', 'b', 'c']);
});

void test('a job is retried if its handler ignores a canceled transaction', async () => {
  await fill('jobs', 'a');
  await using worker = client.queueConsumer('jobs', 'jobs');
  const attempts: number[] = [];
  for await (const job of worker) {
    if (attempts.push(job.attempt) === 2) break;
    const canceled = client.transact(
      (tx) => {
        void tx.ack(job);
        assert.throws(() => job.ack(), /open transaction/);
      },
      { signal: AbortSignal.abort() },
    );
    await assert.rejects(canceled, { code: 'TRANSACTION_ABORTED' });
  }
  assert.deepEqual(attempts, [1, 2]);
});

for (const [outcome, attempt] of [
  ['nack', 2],
  ['release', 1],
  ['snooze', 1],
] as const) {
  void test(`a job's ${outcome} aborts the transaction that has acked it`, async () => {
    await Promise.all([fill(outcome, 'a'), fill(`${outcome}.results`)]);
    await using worker = client.queueConsumer(outcome, outcome);
    const job = await worker.poll();
    assert.ok(job);
    const declined = client.transact(async (tx) => {
      await tx.ack(job);
      await tx.send(`${outcome}.results`, 'never');
      await job[outcome](1);
    });
    await assert.rejects(declined, {
      code: 'TRANSACTION_ABORTED',
      message: /INVALID_TRANSACTION_STATE/,
    });
    const again = await worker.poll();
    assert.equal(again?.attempt, attempt);
    await again.ack();
    assert.deepEqual(await client.admin.offsets(`${outcome}.results`), [0n]);
  });
}

void test('a handler that throws aborts the transaction that it has left open', async () => {
  await fill('thrown', 'a');
  await using worker = client.queueConsumer('thrown', 'thrown');
  const stop = new AbortController();
  const { promise: handled, resolve } = Promise.withResolvers<undefined>();
  let transaction: Promise<unknown> = Promise.resolve();
  await worker.handle((job) => {
    transaction = client.transact((tx) => tx.ack(job).then(() => handled));
    stop.abort();
    throw new Error('failed on purpose');
  }, stop);
  resolve(undefined);
  await assert.rejects(transaction, { code: 'TRANSACTION_ABORTED' });
});

void test('unawaited sends keep their order and bytes when a batch is split', async () => {
  const config = { 'max.message.bytes': '4096' };
  await client.admin.createTopic('split', { partitions: 1, config });
  const expected = [...Array(20).keys()];
  const returned = await client.transact((tx) => {
    const buffer = Buffer.alloc(1000);
    for (const i of expected) void tx.send('split', buffer.fill(i));
    return 'done';
  });
  assert.equal(returned, 'done');
  await using consumer = await client.consumer('split');
  const seen: unknown[] = [];
  for await (const record of consumer) if (seen.push(record.value?.[0]) === 20) break;
  assert.deepEqual(seen, expected);
  assert.deepEqual(
    results.map((r) => Number((r as Result).offset)),
    expected,
  );
});

void test('transactions beyond the limit of 256 wait for their turn', async () => {
  await fill('many');
  const all = Array.from({ length: 300 }, () => client.transact((tx) => tx.send('many', 'a')));
  await Promise.all(all);
  await using consumer = await client.consumer('many');
  let count = 0;
  while (count < 300) count += (await consumer.poll()).length;
  assert.equal(count, 300);
});

// Code that reads ahead must not ack or commit messages that it has not processed.
import assert from 'node:assert/strict';
import { Readable, Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { after, test } from 'node:test';

import { connect, type ConsumerRecord, type QueueMessage } from 'pulsemq';

import { startBroker } from './broker.js';

const broker = await startBroker();
const client = await connect(broker.address);
after(() => client.close().then(broker.stop));

await client.admin.createTopic('t', { partitions: 1, config: { 'queue.backoff.ms': '1' } });
for (let i = 0; i < 3; i++) await client.producer().send('t', 'v');

const readAhead = { name: 'TypeError', code: 'PULSEMQ_READ_AHEAD' };

for (const kind of ['queueConsumer', 'groupConsumer'] as const) {
  void test(`${kind} fails instead of reading ahead`, async () => {
    await using consumer = client[kind](kind, 't');
    const iterate = (): AsyncGenerator<QueueMessage | ConsumerRecord, void> =>
      'messages' in consumer ? consumer.messages() : consumer.records();
    const sink = (): Writable =>
      new Writable({ objectMode: true, write: () => assert.fail('expected no message') });
    await assert.rejects(Readable.from(consumer).take(1).toArray(), readAhead);
    await assert.rejects(Readable.from(iterate()).take(1).toArray(), readAhead);
    await assert.rejects(pipeline(iterate(), sink()), readAhead);

    const loop = iterate();
    const [{ value }] = await Promise.all([loop.next(), assert.rejects(loop.next(), readAhead)]);
    assert.ok(value);
    assert.equal(('record' in value ? value.record : value).offset, 0n);
    if ('record' in value) assert.ok(!value.settled);
    await loop.return();
  });
}

void test('two loops cannot read from one group consumer at once', async () => {
  await using consumer = client.groupConsumer('shared', 't');
  const loop = consumer.records();
  await Promise.all([loop.next(), assert.rejects(consumer.records().next(), readAhead)]);
  await loop.return();
});

void test('a generator that processes messages can feed a stream', async () => {
  await using consumer = client.groupConsumer('generator', 't');
  async function* offsets(): AsyncGenerator<string> {
    for await (const { offset } of consumer) {
      if (offset === 2n) return;
      yield String(offset);
    }
  }
  assert.deepEqual(await Readable.from(offsets()).toArray(), ['0', '1']);
});

void test('a stream without automatic acks retries its failed jobs', async () => {
  await using worker = client.queueConsumer('manual', 't', { concurrency: 3 });
  const stop = new AbortController();
  const done: number[] = [];
  const jobs = Readable.from(worker.messages({ autoAck: false, signal: stop.signal }));
  const run = async (job: QueueMessage): Promise<void> => {
    if (job.attempt === 1) return job.nack();
    await job.ack();
    if (done.push(Number(job.record.offset)) === 3) stop.abort();
  };
  await jobs.forEach(run, { concurrency: 3 });
  assert.deepEqual(done.sort(), [0, 1, 2]);
});

void test('a stream commits only the records that it names', async () => {
  const consumer = client.groupConsumer('named', 't', { commitInterval: false });
  const records: ConsumerRecord[] = [];
  await new Promise<void>((resolve) =>
    Readable.from(consumer).on('data', (record: ConsumerRecord) => {
      if (records.push(record) === 3) resolve();
    }),
  );
  assert.ok(records[0] && records[1]);
  await assert.rejects(consumer.commit(), readAhead);
  await consumer.commitRecord(records[0]);
  await consumer.close();
  await assert.rejects(consumer.commitRecord(records[1]), { code: 'STALE_EPOCH' });
  assert.equal((await client.admin.groupOffsets('named'))[0]?.committed, 1n);
});

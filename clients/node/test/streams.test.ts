// Code that reads ahead must not ack or commit messages that it has not processed.
import assert from 'node:assert/strict';
import { PassThrough, Readable, Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { after, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';

import { connect, type ConsumerRecord, type QueueMessage } from 'pulsemq';

import { startBroker } from './broker.js';

const broker = await startBroker();
const client = await connect(broker.address);
after(() => client.close().then(broker.stop));

await client.admin.createTopic('t', { partitions: 1, config: { 'queue.backoff.ms': '1' } });
for (let i = 0; i < 3; i++) await client.producer().send('t', 'v');

type Message = QueueMessage | ConsumerRecord;
const offsetOf = (m: Message): number => Number(('record' in m ? m.record : m).offset);

async function* inPairs(messages: AsyncIterable<Message>): AsyncGenerator<Message[]> {
  const pair: Message[] = [];
  for await (const message of messages) if (pair.push(message) === 2) yield pair.splice(0);
}

const pipelines: Record<string, (from: AsyncIterable<Message>, to: Writable) => Promise<unknown>> =
  {
    direct: (from, to) => pipeline(from, to),
    transformed: (from, to) =>
      pipeline(Readable.from(from), new PassThrough({ objectMode: true }), to),
    collected: (from, to) => pipeline(from, inPairs, to),
    mapped: (from) => Readable.from(from).forEach(() => setImmediate(), { concurrency: 4 }),
  };

for (const kind of ['queueConsumer', 'groupConsumer'] as const) {
  for (const [name, run] of Object.entries(pipelines)) {
    const group = `${kind}-${name}`;
    void test(`a stream without acks fails, and loses nothing: ${group}`, async () => {
      const sink = new Writable({
        objectMode: true,
        write: (_, __, done) => void setTimeout(done),
      });
      const first = client[kind](group, 't');
      await assert.rejects(run(first, sink), {
        code: 'UNFINISHED',
        temporary: false,
        message: /t\/0 offset 0 was not acked .* Add (job|consumer)\.ack\(/,
      });
      await first.close();

      const second = client[kind](group, 't');
      const left: number[] = [];
      await second.handle((message: Message) => {
        if (left.push(offsetOf(message)) === 3) void second.close();
      });
      await second.close();
      assert.deepEqual(left.sort(), [0, 1, 2]);
    });
  }
}

void test('a generator that processes messages can feed a stream', async () => {
  await using consumer = client.groupConsumer('generator', 't');
  async function* offsets(): AsyncGenerator<string> {
    for await (const record of consumer) {
      if (record.offset === 2n) return;
      yield String(record.offset);
      consumer.ack(record);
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
  await new Promise<void>((resolve) => {
    void Readable.from(consumer).forEach((record: ConsumerRecord) => {
      if (records.push(record) === 3) resolve();
    });
  });
  assert.ok(records[0] && records[1]);
  await consumer.commitRecord(records[0]);
  consumer.seek('t', 0, 1);
  await assert.rejects(consumer.commitRecord(records[1]), /UNFINISHED.*moved back/);
  await consumer.close();
  assert.equal((await client.admin.groupOffsets('named'))[0]?.committed, 1n);
});

/** Returns a sink that finishes no write until it has all three messages. */
function bulkSink(save: (message: Message) => Promise<void>): Writable {
  const filled = async (): Promise<void> => {
    while (sink.writableLength < 3) await setImmediate();
  };
  let full: Promise<void> | undefined;
  const sink = new Writable({
    objectMode: true,
    write(message: Message, _, done) {
      (full ??= filled())
        .then(() => save(message))
        .then(() => {
          done();
        }, done);
    },
  });
  return sink;
}

void test('commit() in a sink fails if the stream has read ahead', async () => {
  await using consumer = client.groupConsumer('ahead', 't', { commitInterval: false });
  const stop = new AbortController();
  const sink = bulkSink(() => consumer.commit().finally(stop.abort.bind(stop)));
  await assert.rejects(pipeline(consumer.records(stop), sink), { code: 'UNFINISHED' });
  await consumer.close();
  assert.ok(((await client.admin.groupOffsets('ahead'))[0]?.committed ?? 0n) <= 0n);
});

void test('a pipe can commit its buffered records after a close', async () => {
  await using consumer = client.groupConsumer('drained', 't', { commitInterval: false });
  const sink = bulkSink(async (record) => {
    await consumer.commitRecord(record as ConsumerRecord);
    await consumer.close();
  });
  await pipeline(consumer, sink);
  assert.equal((await client.admin.groupOffsets('drained'))[0]?.committed, 3n);
});

void test('writeTo acks finished writes, and stops when its sink fails', async () => {
  await using worker = client.queueConsumer('written', 't', { concurrency: 3 });
  const sink = bulkSink((job) =>
    offsetOf(job) === 1 ? Promise.reject(new Error('the sink failed')) : Promise.resolve(),
  );
  await assert.rejects(worker.writeTo(sink), /the sink failed/);
  const left: string[] = [];
  for await (const job of worker) {
    void job.ack();
    if (left.push(`${offsetOf(job)}:${job.attempt}`) === 2) break;
  }
  assert.deepEqual(left.sort(), ['1:2', '2:2']);
});

void test('writeTo rejects a byte stream without using up an attempt', async () => {
  await using worker = client.queueConsumer('bytes', 't');
  await assert.rejects(worker.writeTo(new PassThrough()), /^TypeError: .* in object mode/);
  const attempts: number[] = [];
  for await (const job of worker) {
    void job.ack();
    if (attempts.push(job.attempt) === 3) break;
  }
  assert.deepEqual(attempts, [1, 1, 1]);
});

for (const kind of ['consumer', 'records', 'jobs'] as const) {
  for (const name of ['direct', 'transformed', 'generated']) {
    const group = `idle-${kind}-${name}`;
    void test(`a failed sink ends a pending read: ${group}`, { timeout: 20_000 }, async () => {
      await using consumer =
        kind === 'jobs'
          ? client.queueConsumer(group, 't', { concurrency: 3 })
          : client.groupConsumer(group, 't', { commitInterval: false });
      let source: AsyncIterable<Message> = consumer;
      if ('messages' in consumer) source = consumer.messages({ autoAck: false });
      else if (kind === 'records') source = consumer.records();
      async function* copy(messages: AsyncIterable<Message>): AsyncGenerator<Message> {
        yield* messages;
      }
      const sink = bulkSink(() => Promise.reject(new Error('the sink failed')));
      const piped = pipelines[name]?.(source, sink) ?? pipeline(source, copy, sink);
      await assert.rejects(piped, /the sink failed/);
      await consumer.close(0);
    });
  }
}

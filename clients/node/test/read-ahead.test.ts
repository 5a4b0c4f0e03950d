// Code that reads ahead must not ack or commit messages that it has not processed.
import assert from 'node:assert/strict';
import { once } from 'node:events';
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

const readAhead = { name: 'TypeError', code: 'PULSEMQ_READ_AHEAD' };

for (const kind of ['queueConsumer', 'groupConsumer'] as const) {
  void test(`${kind} rejects overlapping reads`, async () => {
    const consumer = client[kind](kind, 't');
    const iterate = (): AsyncGenerator<QueueMessage | ConsumerRecord, void> =>
      'messages' in consumer ? consumer.messages() : consumer.records();
    const loop = iterate();
    const [{ value }] = await Promise.all([loop.next(), assert.rejects(loop.next(), readAhead)]);
    assert.ok(value);
    assert.equal(('record' in value ? value.record : value).offset, 0n);
    if ('record' in value) assert.ok(!value.settled);
    await loop.return();
    await consumer.close();
  });
}

type Message = QueueMessage | ConsumerRecord;
const offsetOf = (m: Message): number => Number(('record' in m ? m.record : m).offset);

const pipelines: Record<string, (from: AsyncIterable<Message>, to: Writable) => Promise<unknown>> =
  {
    direct: (from, to) => pipeline(from, to),
    piped: (from, to) => once(Readable.from(from).pipe(to), 'finish'),
    transformed: (from, to) =>
      pipeline(Readable.from(from), new PassThrough({ objectMode: true }), to),
  };

for (const kind of ['queueConsumer', 'groupConsumer'] as const) {
  for (const [name, run] of Object.entries(pipelines)) {
    for (const sync of [true, false]) {
      const group = `${kind}-${name}-${sync ? 'sync' : 'async'}`;
      void test(`a pipeline finishes only the messages that its sink has: ${group}`, async () => {
        const sink = new Writable({
          objectMode: true,
          write(message: Message, _, done) {
            const error = offsetOf(message) === 1 ? new Error('the sink failed') : null;
            if (sync) done(error);
            else setTimeout(done, 5, error);
          },
        });
        const first = client[kind](group, 't');
        await assert.rejects(run(first, sink), /the sink failed/);
        await first.close();

        const second = client[kind](group, 't');
        const left: number[] = [];
        const stream = Readable.from(second).on('data', (message: Message) => {
          if (left.push(offsetOf(message)) === 2) void second.close();
        });
        await once(stream, 'end');
        await second.close();
        assert.deepEqual(left.sort(), [1, 2]);
        assert.notEqual(Readable.prototype.push.name, 'wrapper');
      });
    }
  }
}

type Save = (message: Message) => Promise<void>;
const listen = (stream: Readable, save: (message: Message) => unknown): Promise<unknown> =>
  once(stream.on('data', save), 'end');

const hiddenReaders: Record<string, (from: Readable, save: Save) => Promise<unknown>> = {
  listener: listen,
  'piped-listener': (from, save) =>
    Promise.all([
      once(from, 'end'),
      listen(from.pipe(new PassThrough({ objectMode: true })), save),
    ]),
  map: (from, save) => from.map(save, { concurrency: 4 }).toArray(),
  forEach: (from, save) => from.forEach(save, { concurrency: 4 }),
};

for (const kind of ['queueConsumer', 'groupConsumer'] as const) {
  for (const [name, run] of Object.entries(hiddenReaders)) {
    for (const highWaterMark of [0, 1]) {
      const group = `${kind}-${name}-${highWaterMark}`;
      void test(`a reader that may not wait causes one warning: ${group}`, async (t) => {
        const warn = t.mock.method(process, 'emitWarning', () => undefined);
        await using consumer = client[kind](group, 't');
        const seen: number[] = [];
        await run(Readable.from(consumer, { highWaterMark }), (message) => {
          if (seen.push(offsetOf(message)) === 3) void consumer.close();
          return setImmediate();
        });
        assert.deepEqual(seen, [0, 1, 2]);
        assert.deepEqual(
          warn.mock.calls.map((call) => call.arguments[1]),
          [{ code: readAhead.code }],
        );
      });
    }
  }
}

void test('commit() fails until a stream that has ended is drained', async () => {
  await using consumer = client.groupConsumer('ended', 't', { commitInterval: false });
  const stop = new AbortController();
  const stream = Readable.from(consumer.records({ signal: stop.signal }), { highWaterMark: 16 });
  stream.on('readable', () => undefined);
  while (stream.readableLength < 3) await setImmediate();
  stop.abort();
  await once(stream, 'readable'); // the end of the stream
  await assert.rejects(consumer.commit(), readAhead);
  await stream.toArray();
  await consumer.commit();
  assert.equal((await client.admin.groupOffsets('ended'))[0]?.committed, 3n);
});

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
  await new Promise<void>((resolve) => {
    void Readable.from(consumer).forEach((record: ConsumerRecord) => {
      if (records.push(record) === 3) resolve();
    });
  });
  assert.ok(records[0] && records[1]);
  await consumer.commitRecord(records[0]);
  consumer.seek('t', 0, 1);
  await assert.rejects(consumer.commitRecord(records[1]), /has moved back/);
  await consumer.close();
  await assert.rejects(consumer.commitRecord(records[1]), { code: 'STALE_EPOCH' });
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

for (const [name, run] of Object.entries(pipelines)) {
  for (const method of ['commit', 'commitRecord'] as const) {
    const group = `bulk-${name}-${method}`;
    void test(`with manual commits, a pipe reads ahead but skips nothing: ${group}`, async () => {
      await using consumer = client.groupConsumer(group, 't', { commitInterval: false });
      const sink = bulkSink(async (record) => {
        if (offsetOf(record) === 1) throw new Error('the sink failed');
        await consumer[method](record as ConsumerRecord);
      });
      await assert.rejects(run(consumer, sink), /the sink failed/);
      const committed = (await client.admin.groupOffsets(group))[0]?.committed ?? -1n;
      const ignored = method === 'commit' && name === 'transformed';
      assert.equal(committed, ignored ? -1n : 1n);
      const again: bigint[] = [];
      for await (const { offset } of consumer) if (again.push(offset) && offset === 2n) break;
      assert.deepEqual(again, ignored ? [0n, 1n, 2n] : [1n, 2n]);
    });
  }
}

void test('commit() in a sink takes effect once the sink has caught up', async () => {
  await using consumer = client.groupConsumer('caught-up', 't', { commitInterval: false });
  const stop = new AbortController();
  const sink = bulkSink(async (record) => {
    await consumer.commit();
    if (offsetOf(record) === 2) stop.abort();
  });
  await pipeline(consumer.records({ signal: stop.signal }), sink);
  assert.equal((await client.admin.groupOffsets('caught-up'))[0]?.committed, 3n);
});

void test('close lets a pipe commit its buffered records', async () => {
  await using consumer = client.groupConsumer('drained', 't', { commitInterval: false });
  const sink = bulkSink(async (record) => {
    await consumer.commitRecord(record as ConsumerRecord);
    void consumer.close();
  });
  await pipeline(consumer, sink);
  assert.equal((await client.admin.groupOffsets('drained'))[0]?.committed, 3n);
});

void test("close waits for a pipe before the group's first commit too", async () => {
  await using consumer = client.groupConsumer('first-commit', 't', { commitInterval: false });
  const sink = bulkSink(async (record) => {
    void consumer.close();
    await setImmediate();
    await consumer.commitRecord(record as ConsumerRecord);
  });
  await pipeline(consumer, sink);
  assert.equal((await client.admin.groupOffsets('first-commit'))[0]?.committed, 3n);
});

void test('writeTo acks finished writes, and stops when its sink fails', async () => {
  await using worker = client.queueConsumer('written', 't', { concurrency: 3 });
  const sink = bulkSink((job) =>
    offsetOf(job) === 1 ? Promise.reject(new Error('the sink failed')) : Promise.resolve(),
  );
  await assert.rejects(worker.writeTo(sink), /the sink failed/);
  const left: string[] = [];
  for await (const job of worker) if (left.push(`${offsetOf(job)}:${job.attempt}`) === 2) break;
  assert.deepEqual(left.sort(), ['1:2', '2:2']);
});

void test('writeTo rejects a byte stream without using up an attempt', async () => {
  await using worker = client.queueConsumer('bytes', 't');
  await assert.rejects(worker.writeTo(new PassThrough()), /^TypeError: .* in object mode/);
  const attempts: number[] = [];
  for await (const job of worker) if (attempts.push(job.attempt) === 3) break;
  assert.deepEqual(attempts, [1, 1, 1]);
});

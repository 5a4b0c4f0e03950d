// A handler call includes its sends, however the application treats their promises.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { setImmediate, setTimeout } from 'node:timers/promises';

import { connect, type ConsumerRecord, type Producer } from 'pulsemq';

import { at, Partition } from '../src/consume/partition.js';
import type { Place } from '../src/net/cluster.js';
import { calls } from '../src/protocol/tables.js';
import { ignore } from '../src/waiting.js';
import { startBroker } from './broker.js';
import { join, sleep } from './group.js';
import { stored } from './simulation.js';
import { commits } from './topic.js';

const broker = await startBroker();
const client = await connect(broker.address, { onError: ignore });
after(() => client.close().then(broker.stop));

for (const topic of ['in', 'out']) await client.admin.createTopic(topic, { partitions: 1 });
for (let i = 0; i < 3; i++) await client.producer().send('in', 'v');

const large = Buffer.alloc(2 << 20);
const tooLarge = { code: 'BATCH_TOO_LARGE' };

/** Each handler makes a send that fails. The error is the call's, unless the handler receives it. */
const handlers: Record<string, [(producer: Producer) => unknown, object?]> = {
  'drops a send': [
    (p) => void p.send('out', large),
    { ...tooLarge, note: /^a send of the handler failed.*"in".* offset 1\)$/ },
  ],
  'returns a send': [(p) => p.send('out', large), tooLarge],
  'awaits only a submit': [(p) => p.submit('out', large), tooLarge],
  'returns a thenable that drops a send': [
    (p) => ({
      then(resolve: () => void): void {
        void p.send('out', large);
        resolve();
      },
    }),
    tooLarge,
  ],
  'drops a submit that is refused': [
    (p) => void p.submit('out', 'v', { partition: 9 }),
    { code: 'INVALID_PARTITION' },
  ],
  'drops a value that cannot be serialized': [
    () => void client.producer('out').send(large),
    { message: /cannot represent/ },
  ],
  'stops waiting': [
    async (p) => {
      await p.send('out', 'v');
      const stop = new AbortController();
      const sent = p.send('out', large, { signal: stop.signal });
      stop.abort();
      await sent.catch(ignore);
    },
    tooLarge,
  ],
  'races a send': [(p) => Promise.race([p.send('out', large), Promise.resolve()]), tooLarge],
  'races a result': [
    async (p) => Promise.any([(await p.submit('out', large)).result(), Promise.resolve()]),
    tooLarge,
  ],
  'passes a callback to then': [(p) => void p.send('out', large).then(ignore, ignore), tooLarge],
  'awaits a send in a try block': [
    async (p) => {
      try {
        await p.send('out', large);
      } catch {
        // The message is skipped.
      }
    },
  ],
  flushes: [(p) => p.submit('out', large).then(() => p.flush()), { code: 'SENDS_FAILED' }],
  'catches a send': [(p) => p.send('out', large).catch(ignore)],
  'catches a chain later': [(p) => void p.send('out', large).then(ignore).catch(ignore), tooLarge],
  'catches a chain': [(p) => p.send('out', large).then(ignore).catch(ignore)],
  'races a send that has a catch': [
    (p) => Promise.race([p.send('out', large).catch(ignore), Promise.resolve()]),
    tooLarge,
  ],
  'catches a send after finally': [(p) => p.send('out', large).finally(ignore).catch(ignore)],
  'awaits allSettled': [(p) => Promise.allSettled([p.send('out', large), p.send('out', 'v')])],
  'awaits a send only after it has returned': [
    (p) => {
      const sent = p.send('out', 'v', { partition: 9 });
      void setImmediate().then(() => sent.catch(ignore));
    },
    { code: 'INVALID_PARTITION' },
  ],
  'catches a result': [async (p) => (await p.submit('out', large)).result().catch(ignore)],
  'catches a flush': [(p) => p.submit('out', large).then(() => p.flush().catch(ignore))],
};

for (const [name, [handler, error]] of Object.entries(handlers)) {
  const group = name.replaceAll(' ', '-');
  void test(`a handler that ${name} ${error ? 'fails' : 'succeeds'}`, async () => {
    const producer = client.producer();
    const consumer = client.groupConsumer(group, 'in');
    const stop = new AbortController();
    const handling = consumer.handle(({ offset }) => {
      if (offset === 2n) stop.abort();
      return offset === 1n ? handler(producer) : undefined;
    }, stop);
    await (error ? assert.rejects(handling, error) : handling);
    await producer.close();
    if (error) assert.equal((await consumer.poll())[0]?.offset, 1n);
    await consumer.close();
    assert.equal((await client.admin.groupOffsets(group))[0]?.committed, error ? 1n : 3n);
  });
}

void test('a failed send retries only its own job, among concurrent ones', async () => {
  await client.admin.createTopic('jobs', { partitions: 1, config: { 'queue.backoff.ms': '1' } });
  const producer = client.producer();
  for (const value of '012') await producer.send('jobs', value);
  const worker = client.queueConsumer('jobs', 'jobs', { concurrency: 3 });
  const allRunning = Promise.withResolvers<undefined>();
  const seen: string[] = [];
  await worker.handle(async ({ value, attempt }) => {
    const label = `${String(value)}:${attempt}`;
    if (seen.push(label) === 3) allRunning.resolve(undefined);
    await allRunning.promise;
    void producer.send('out', label === '1:1' ? large : value);
    if (attempt === 2) void worker.close();
  });
  await Promise.all([worker.close(), producer.close()]);
  assert.deepEqual(seen.sort(), ['0:1', '1:1', '1:2', '2:1']);
  assert.equal((await client.admin.describeQueue('jobs'))[0]?.lowOffset, 3n);
});

const leftToFlush: Record<string, (send: () => void, ack: () => unknown) => unknown> = {
  'acks its job': (send, ack) => {
    send();
    return ack();
  },
  throws: (send) => {
    send();
    throw new Error('failed');
  },
  'has returned': (send) => void setImmediate().then(send),
};

for (const [name, handler] of Object.entries(leftToFlush)) {
  void test(`a flush reports the failed send of a handler that ${name}`, async () => {
    const producer = client.producer();
    await producer.send('out', 'v');
    await using worker = client.queueConsumer(name.replaceAll(' ', '-'), 'in');
    const stop = new AbortController();
    await worker.handle((job) => {
      stop.abort();
      return handler(
        () => void producer.submit('out', large),
        () => job.ack(),
      );
    }, stop);
    await setImmediate();
    await assert.rejects(producer.flush(), { code: 'SENDS_FAILED', count: 1 });
  });
}

for (const how of ['commitRecord', 'transact'] as const) {
  void test(`${how} waits for the sends of earlier calls`, async () => {
    const producer = client.producer();
    await using consumer = client.groupConsumer(how, 'in');
    const stop = new AbortController();
    const commit = (record: ConsumerRecord): Promise<void> =>
      how === 'transact'
        ? client.transact((tx) => tx.ack(record, consumer))
        : consumer.commitRecord(record);
    await consumer.handle(async (record) => {
      if (record.offset < 2n) return void producer.submit('out', 'v');
      await commit(record);
      stop.abort();
    }, stop);
    // A transaction's offset appears shortly after its commit.
    const committed = async (): Promise<bigint | undefined> =>
      (await client.admin.groupOffsets(how))[0]?.committed;
    for (let i = 0; how === 'transact' && i < 1000 && (await committed()) !== 3n; i++) {
      await setTimeout(10);
    }
    assert.equal(await committed(), 3n);
  });
}

void test("a full producer's buffer limits the calls that wait for sends", async (t) => {
  const { nodes, group } = await join(t, [50]);
  nodes.on(calls.produce, () => undefined);
  const producer = nodes.client.producer({ bufferBytes: 2500 });
  let count = 0;
  const handler = (): void => {
    count++;
    void producer.submit('t', Buffer.alloc(1000), { partition: 0 });
  };
  group.handle(handler).catch(ignore);
  await nodes.run(1100);
  assert.deepEqual([count, commits(nodes)], [4, []]);
});

for (const [name, offsets] of Object.entries({ forward: [3], 'backward and forward': [0, 3] })) {
  for (const fails of [true, false]) {
    const outcome = fails ? 'fails' : 'succeeds';
    void test(`a seek ${name} keeps an earlier call open until its send ${outcome}`, async () => {
      const group = `seek-${offsets.length}-${outcome}`;
      const producer = client.producer();
      const consumer = client.groupConsumer(group, 'in');
      const stop = new AbortController();
      const handling = consumer.handle(({ offset }) => {
        if (offset === 0n) return;
        if (offset === 1n) return void producer.submit('out', fails ? large : 'v');
        for (const to of offsets) consumer.seek('in', 0, to);
        stop.abort();
      }, stop);
      await (fails ? assert.rejects(handling, tooLarge) : handling);
      await consumer.close();
      const [offset] = await client.admin.groupOffsets(group);
      assert.equal(offset?.committed, fails ? 1n : 3n);
    });
  }
}

void test("a seek after a failed loop doesn't reopen the failed call's message", async () => {
  const producer = client.producer();
  await using consumer = client.groupConsumer('seek-after-loop', 'in');
  const handling = consumer.handle(({ offset }) => {
    if (offset === 1n) void producer.submit('out', large);
    if (offset !== 2n) return;
    consumer.pause('in', 0);
    consumer.seek('in', 0, 0);
  });
  await assert.rejects(handling, tooLarge);
  consumer.seek('in', 0, 3);
  await consumer.commit();
});

void test('commit() waits for the calls that have returned after a seek backward', async (t) => {
  const { nodes, group } = await join(t, [3], { commitInterval: false });
  nodes.on(calls.produce, () => sleep(200).then(() => stored));
  const producer = nodes.client.producer();
  const stop = new AbortController();
  const seen: bigint[] = [];
  const handling = group.handle(async ({ offset }) => {
    const count = seen.push(offset);
    if (count === 2 || count === 4) void producer.submit('t', 'v', { partition: 0 });
    if (count === 3) group.seek('t', 0, 0);
    if (count < 5) return;
    await group.commit();
    assert.deepEqual(commits(nodes), ['0:1']);
    stop.abort();
  }, stop);
  await nodes.finish(handling);
  assert.deepEqual(seen, [0n, 1n, 2n, 0n, 1n]);
});

void test('commit() covers the calls that have returned and wait for their sends', async () => {
  const producer = client.producer();
  await using consumer = client.groupConsumer('returned', 'in', { commitInterval: false });
  const stop = new AbortController();
  await consumer.handle(async ({ offset }) => {
    if (offset < 2n) return void producer.submit('out', 'v');
    await consumer.commit();
    stop.abort();
  }, stop);
  assert.equal((await client.admin.groupOffsets('returned'))[0]?.committed, 2n);
});

void test('after a truncation, a waiting call covers only the records that remain', () => {
  const p = new Partition({ topic: 't', partition: 0 } as Place);
  p.sending.push({ base: 0n, end: 4n, next: 4n, records: undefined });
  p.sending.push({ base: 4n, end: 6n, next: 6n, records: undefined });
  p.continueAt(at(2n));
  assert.deepEqual(
    p.sending.links().map(({ item }) => item.next - item.base),
    [2n, 0n],
  );
});

void test('a seek opens nothing for a waiting call whose records were all truncated', () => {
  const p = new Partition({ topic: 't', partition: 0 } as Place);
  p.sending.push({ base: 4n, end: 6n, next: 6n, records: undefined });
  p.continueAt(at(2n));
  p.open.add({ base: 2n, next: 8n, before: 1, epoch: 2, since: 0 });
  p.seek(at(9n));
  assert.equal(p.firstOpen.offset, 9n);
});

// What the conformance kit does not reach: loops, signals, handlers, hooks and wrong arguments.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { after, test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { inspect, promisify } from 'node:util';

import { connect, type ConsumerRecord, type Interceptor, json } from 'pulsemq';
import { startBroker as start } from 'pulsemq/testing';

import { startBroker } from './broker.js';

const broker = await startBroker();
const reported: string[] = [];
const client = await connect(broker.address, { onError: (e) => reported.push(e.message) });
after(() => client.close().then(broker.stop));

async function fill(topic: string, count: number): Promise<void> {
  await client.admin.createTopic(topic, { partitions: 1, config: { 'queue.backoff.ms': '1' } });
  const producer = client.producer({ bufferBytes: 1000 });
  const sent = Array.from({ length: count }, (_, i) => producer.send(topic, String(i)));
  assert.equal(await producer.close(), 0);
  assert.deepEqual(
    (await Promise.all(sent)).map((r) => Number(r.offset)),
    [...sent.keys()],
  );
}

void test('sends that nobody awaits keep their order, and close waits for them', () =>
  fill('order', 1000));

void test('the record at which a loop is left comes again; a signal ends it in order', async () => {
  await fill('left', 4);
  const group = client.groupConsumer('left', 'left', {
    onAssigned: () => {
      group.seek('left', 0, 1);
    },
  });
  const seen: string[] = [];
  for await (const record of group) {
    if (seen.push(String(record.value)) === 2) break;
    group.ack(record);
  }
  const stop = new AbortController();
  for await (const record of group.records(stop)) {
    seen.push(String(record.value));
    group.ack(record);
    stop.abort();
  }
  await group.close();
  assert.deepEqual(seen, ['1', '2', '2']);
  assert.equal((await client.admin.groupOffsets('left'))[0]?.committed, 3n);
});

void test('handle works on several at a time, and what it throws at comes again', async () => {
  await fill('jobs', 3);
  const queue = client.queueConsumer('jobs', 'jobs', { concurrency: 3 });
  const [waiting, done, stop] = [[] as (() => void)[], [] as string[], new AbortController()];
  await queue.handle(async ({ value, attempt }) => {
    await new Promise<void>((resolve) => {
      if (waiting.push(resolve) >= 3) for (const wake of waiting) wake();
    });
    if (String(value) === '1' && attempt === 1) throw new Error('busy');
    if (done.push(`${String(value)}:${attempt}`) === 3) stop.abort();
  }, stop);
  await queue.close();
  assert.deepEqual([done.sort(), reported], [['0:1', '1:2', '2:1'], ['busy']]);
  assert.equal((await client.admin.describeQueue('jobs'))[0]?.lowOffset, 3n);
});

void test('interceptors carry a trace from sender to receiver', async () => {
  await fill('traced', 0);
  const seen: unknown[] = [];
  const tracing: Interceptor = {
    onSend(_, headers) {
      headers.push(['traceparent', '00-1']);
      return (result) => seen.push('offset' in result && result.offset);
    },
    onReceive: (record, group) => seen.push(String(record.headers), group),
  };
  await using traced = await connect(broker.address, { interceptors: [tracing], token: 'hush' });
  await traced.producer().send('traced', 'v', { headers: { a: 'b' } });
  await traced.groupConsumer('tracer', 'traced').poll();
  assert.deepEqual(seen, [0n, 'a,b,traceparent,00-1', 'tracer']);
  assert.equal(inspect(traced, { depth: 10 }).includes('hush'), false);
});

void test('wrong arguments are refused by name', async () => {
  await fill('wrong', 0);
  assert.throws(() => client.producer({ batchBytes: NaN }), /batchBytes is NaN/);
  assert.throws(() => client.producer({ compression: 'rar' as never }), /one of none, gzip/);
  await assert.rejects(client.producer().send('wrong', {} as never), /bytes, a string or null/);
  await assert.rejects(client.admin.deleteRecords('wrong', 0, 2 ** 53), /a bigint/);
  await assert.rejects(connect(`mq://${broker.address}`, { tls: {} }), /use mqs/);
  await assert.rejects(connect('mq://me:hush@127.0.0.1'), (e) => !String(e).includes('hush'));
});

void test('buffers can be reused while a message waits for its topic', async () => {
  await fill('reused', 0);
  await using fresh = await connect(broker.address);
  const [producer, buffer] = [fresh.producer(), Buffer.from('a')];
  const sent = producer.send('reused', buffer, { key: buffer, headers: { h: buffer } });
  buffer.write('b');
  await sent;
  const job = await fresh.queueConsumer('reused', 'reused').poll();
  assert.equal(String([job?.value, job?.key, job?.record.headers]), 'a,a,h,a');
});

void test('results and jobs can be serialized and logged', async () => {
  await fill('logged', 0);
  assert.match(JSON.stringify(await client.producer().send('logged', 'v')), /"offset":"0"/);
  const job = await client.queueConsumer('logged', 'logged').poll();
  assert.match(JSON.stringify(job), /^{"topic":"logged","partition":0,"offset":"0",/);
  assert.doesNotMatch(inspect(job, { depth: null }), /Settler/);
});

void test('a send with an unknown option fails every time, and stores nothing', async () => {
  await fill('typo', 0);
  const error = { name: 'TypeError', message: /send has no option "delayMs"; .* delay,/ };
  for (let i = 0; i < 2; i++)
    await assert.rejects(client.producer().send('typo', 'v', { delayMs: 1 } as never), error);
  assert.deepEqual(await client.admin.offsets('typo'), [0n]);
});

void test('typed payloads are serialized, validated and decoded', async () => {
  await client.admin.createQueue('typed', { partitions: 1 });
  const producer = client.producer<object>('typed');
  await producer.send({ item: 'chair' });
  await assert.rejects(producer.send(Buffer.from('{}')), /cannot represent/);
  const job = await client.queueConsumer('typed', 'typed').poll();
  assert.deepEqual(job?.decode(), { item: 'chair' });
  const strict = json(() => assert.fail('wrong shape'));
  assert.throws(() => job.decode(strict), { code: 'UNDECODABLE' });
  assert.throws(() => job.snooze(0), /more than 0/);
  assert.throws(() => job.nack(-1), /from 0 to 7 days/);
  assert.throws(() => job.extend(5), /from 100 ms to 1 day/);
});

void test('an existing queue needs no permission to create topics', async (t) => {
  await client.admin.createQueue('existing', { partitions: 1 });
  const create = t.mock.method(client.admin as unknown as { create(): void }, 'create');
  const alter = t.mock.method(client.admin, 'alterTopic');
  await client.admin.createQueue('existing');
  assert.equal(create.mock.callCount() + alter.mock.callCount(), 0);
});

void test('an onError that throws does not stop the worker', async () => {
  await fill('onerror', 1);
  await using own = await connect(broker.address, { onError: () => assert.fail('broken') });
  const stop = new AbortController();
  await own.queueConsumer('onerror', 'onerror').handle(({ attempt }) => {
    if (attempt === 1) throw new Error('busy');
    stop.abort();
  }, stop);
});

void test('failures that nobody awaits are reported, also at exit', async () => {
  await fill('unsent', 0);
  const program = `
    const producer = (await (await import('pulsemq')).connect('${broker.address}')).producer();
    await producer.submit('unsent', Buffer.alloc(2 << 20), { headers: { 'mq-priority': '1' } });
    await producer.flush().catch(() => {});
    await producer.send('unsent', 'v');
    await new Promise(setImmediate);
    void producer.send('unsent', 'v');
    process.exit();`;
  const { stderr } = await promisify(execFile)('node', ['--input-type=module', '-e', program]);
  assert.match(stderr, /the reserved header "mq-priority" is not sent/);
  assert.match(stderr, /a send to topic "unsent" failed: BATCH_TOO_LARGE/);
  assert.match(stderr, /exiting with 1 unacknowledged/);
});

void test('a reply that cannot be sent becomes an error, and close ends a request', async () => {
  await Promise.all([fill('asked', 0), fill('answers', 0)]);
  const worker = client.queueConsumer('asked', 'asked');
  const large = ({ value }: ConsumerRecord): Buffer => Buffer.alloc(Number(String(value)));
  const handling = worker.handle(client.producer().responder(large, 'answers'));
  const requester = await client.requester('answers');
  await assert.rejects(requester.request('asked', '2000000'), /REPLY_ERROR.*BATCH_TOO_LARGE/);
  await Promise.all([worker.close(), handling]);
  const ended = assert.rejects(requester.request('asked', '1'), { code: 'CLOSED' });
  await Promise.all([requester.close(), ended]);
});

void test('startBroker says what to do without a binary', () =>
  assert.rejects(start({ program: `${broker.folder}/absent` }), /set PULSEMQ_BIN/));

void test('an idle producer learns of new partitions before it sends an ID', async () => {
  await fill('grown', 0);
  await using idle = await connect(broker.address, { metadataAge: 500 });
  await idle.producer().send('grown', 'v');
  await client.admin.alterTopic('grown', { partitions: 7, config: { 'dedup.window.ms': '1h' } });
  assert.notEqual((await client.producer().send('grown', 'v', { id: 'order-7' })).partition, 0);
  await setTimeout(500); // the metadata's age
  assert.equal((await idle.producer().send('grown', 'v', { id: 'order-7' })).duplicate, true);
});

void test('createQueue rejects or applies a changed setting', async () => {
  const { admin } = client;
  const config = {
    'queue.backoff.ms': '60s, 1h30m, 90m',
    'retention.bytes': '1024MB',
    'retention.ms': null,
  };
  await admin.createQueue('policy', { partitions: 1, config });
  const changed = { ...config, 'queue.max.deliveries': '3' };
  await assert.rejects(admin.createQueue('policy', { config: changed }), {
    code: 'TOPIC_EXISTS',
    message: /changed: queue.max.deliveries is "10", not "3"; pass update: true/,
  });
  const wider = { partitions: 2, config: changed, update: true };
  await assert.rejects(admin.createQueue('policy', wider), /TOPIC_EXISTS.*partitions is 1, not 2$/);
  await admin.createQueue('policy', { config: { ...config, 'queue.max.deliveries': '10' } });
  await admin.createQueue('policy', { config: changed, update: true });
  const expected = { ...changed, 'retention.unfinished': 'reject-producers' };
  await admin.createQueue('policy', { config: expected });
});

void test('createQueue compares microseconds and nanoseconds', async () => {
  const create = (flush: string): Promise<void> =>
    client.admin.createQueue('units', { partitions: 1, config: { 'flush.ms': flush } });
  for (const flush of ['5ms', '5000us', '4ms1000000ns', '5']) await create(flush);
  await assert.rejects(create('5001us'), { code: 'TOPIC_EXISTS' });
});

void test('createQueue leaves no dead-letter topic after an invalid update', async () => {
  await fill('invalid', 0);
  const options = { config: { durability: 'x' }, update: true };
  await assert.rejects(client.admin.createQueue('invalid', options), { code: 'INVALID_CONFIG' });
  await assert.rejects(client.admin.describeTopic('invalid.dead'), { code: 'UNKNOWN_TOPIC' });
});

void test('createQueue does not create a dead-letter topic that exists', async (t) => {
  await fill('prepared', 0);
  await fill('prepared.dead', 0);
  const createTopic = t.mock.method(client.admin, 'createTopic');
  await client.admin.createQueue('prepared');
  assert.equal(createTopic.mock.callCount(), 0);
  const { configs } = await client.admin.describeTopic('prepared');
  assert.equal(configs.find(({ key }) => key === 'dead.letter.topic')?.value, 'prepared.dead');
});

for (const [topic, given, expected] of [
  ['bare', undefined, 'bare.dead'],
  ['named', 'failures', 'failures'],
  ['without', '', ''],
] as const) {
  void test(`createQueue gives an existing topic the dead-letter topic "${expected}"`, async () => {
    await fill(topic, 0);
    const config = given === undefined ? {} : { 'dead.letter.topic': given };
    await client.admin.createQueue(topic, { config });
    const { configs } = await client.admin.describeTopic(topic);
    assert.equal(configs.find(({ key }) => key === 'dead.letter.topic')?.value, expected);
    if (expected) await client.admin.describeTopic(expected);
  });
}

void test('a group that starts at the latest message reads all of a new partition', async () => {
  await fill('widened', 1);
  await using group = client.groupConsumer('widened', 'widened', {
    start: 'latest',
    onAssigned: async ([first]) => {
      if (first?.partition === 1) await client.producer().send('widened', 'new', { partition: 1 });
      else group.seek('widened', 0, 0);
    },
  });
  group.ack(await group.poll());
  await client.admin.alterTopic('widened', { partitions: 2, allowDataLoss: true });
  const [record] = await group.poll({ signal: AbortSignal.timeout(120_000) });
  assert.equal(String(record?.value), 'new');
});

// Administration of single jobs.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';

import { connect, type ConsumerRecord, PulseError, QueueMessage } from 'pulsemq';

import { Connection } from '../src/net/connection.js';
import { Settlement } from '../src/protocol/settle.js';
import { calls } from '../src/protocol/tables.js';
import { Name } from '../src/transaction/names.js';
import { startBroker } from './broker.js';

const broker = await startBroker();
const client = await connect(broker.address);
const { admin } = client;
after(() => client.close().then(broker.stop));

/** Creates a queue with three dead letters. */
async function failJobs(name: string): Promise<void> {
  await admin.createQueue(name, { partitions: 1, config: { 'dedup.window.ms': '1h' } });
  await using worker = client.queueConsumer(name, name);
  await using dead = await client.consumer(`${name}.dead`);
  for (const n of '012') {
    const options = { key: 'k', headers: { h: n }, id: n === '1' ? n : '', timestamp: 7 };
    await client.producer().send(name, n, options);
    await (await worker.poll())?.reject('bad');
    await dead.poll();
  }
  // The queue learns afterward that the dead letters are stored.
  while ((await admin.describeQueue(name)).some((p) => p.dying > 0)) await sleep(10);
}

/** Sends a last job, and returns what a group receives before it. */
async function receive(group: string, topic: string): Promise<ConsumerRecord[]> {
  const { offset } = await client.producer().send(topic, 'end');
  const records = [];
  await using worker = client.queueConsumer(group, topic);
  for await (const job of worker) {
    if (job.record.offset === offset) break;
    records.push(job.record);
    void job.ack();
  }
  return records;
}

const values = (records: ConsumerRecord[]): string => records.map((r) => r.value).join();

void test('a dead letter is replayed once, or discarded', async () => {
  await failJobs('a');
  const replay = (offset: number, again = false) =>
    admin.replayDeadLetter('a.dead', 0, offset, { again });
  const discard = (offset: number) => admin.discardDeadLetter('a.dead', 0, offset);
  assert.deepEqual((await Promise.all([replay(0), replay(0)])).sort(), [false, true]);
  assert.deepEqual([await discard(0), await discard(1), await replay(1)], [false, true, false]);
  const { ranges } = await admin.describeDeadLetters('a.dead', 0);
  assert.equal(ranges.map((r) => [r.baseOffset, r.state]).join(' '), '0,1 1,2');
  assert.equal(await replay(1, true), true);
  const own = await receive('a', 'a');
  assert.equal(values(own), '0,1');
  assert.equal(
    String([own[1]?.key, own[1]?.timestamp, own[1]?.headers.sort()]),
    'k,7,h,1,mq-group,a,mq-id,1',
  );
  await admin.createQueue('a', { group: 'other' });
  assert.equal(values(await receive('other', 'a')), '0,1,2,end');
});

void test('an aborted replay is repeated with its mark', async (t) => {
  await failJobs('b');
  const commit = t.mock.method(
    Name.prototype,
    'commit',
    async function (this: Name, signal: AbortSignal) {
      commit.mock.restore();
      await this.abort();
      await this.commit(signal);
    },
  );
  assert.equal(await admin.replayDeadLetter('b.dead', 0, 0), true);
  assert.equal(commit.mock.callCount(), 1);
  assert.equal(await admin.replayDeadLetter('b.dead', 0, 0), false);
  assert.equal(values(await receive('b', 'b')), '0');
});

void test('a replay that would go astray fails', async () => {
  await failJobs('c');
  await assert.rejects(admin.replayDeadLetter('c.dead', 0, 3), /0@3 .* does not exist/);
  await assert.rejects(admin.replayDeadLetter('c', 0, 0), /no valid dead-letter headers/);
  await admin.deleteGroup('c');
  await assert.rejects(admin.replayDeadLetter('c.dead', 0, 0), /no longer consumes/);
  await admin.alterTopic('c', { config: { 'dead.letter.topic': null } });
  await assert.rejects(admin.replayDeadLetter('c.dead', 0, 0), /does not use that dead-letter/);
});

void test("a consumer group's dead letter is replayed", async () => {
  await failJobs('ledger');
  await admin.deleteGroup('ledger');
  await admin.seekGroup('ledger', 'ledger', { 0: 3 });
  assert.deepEqual(await admin.describeQueue('ledger'), []);
  assert.equal(await admin.replayDeadLetter('ledger.dead', 0, 0), true);
});

void test("a message is replayed from its group's own dead-letter topic", async () => {
  await failJobs('own');
  await admin.alterTopic('own', { config: { 'dead.letter.topic': null } });
  await admin.alterQueue('own', { 'dead.letter.topic': 'own.dead' });
  assert.equal(await admin.replayDeadLetter('own.dead', 0, 0), true);
});

// The group may have turned the topic's setting off.
void test("an undecodable job is released if its group's settings can't be read", async (t) => {
  const code = 'NOT_ALLOWED';
  await admin.createQueue(code, { partitions: 1, config: { 'queue.max.deliveries': '1' } });
  await client.producer().send(code, 'not JSON');
  // eslint-disable-next-line @typescript-eslint/unbound-method -- it is called with apply
  const { ask } = Connection.prototype;
  t.mock.method(
    Connection.prototype,
    'ask',
    function (this: Connection, ...args: Parameters<typeof ask>) {
      return args[0].command === calls.describeQueueConfig.command
        ? Promise.reject(new PulseError(code, 'injected'))
        : ask.apply(this, args);
    },
  );
  const settle = t.mock.method(QueueMessage.prototype, 'settle');
  await using worker = client.queueConsumer(code, code);
  const done = new AbortController();
  const decode = (job: QueueMessage): void => {
    done.abort();
    job.decode();
  };
  await worker.handle(decode, { signal: done.signal });
  assert.equal(settle.mock.calls[0]?.arguments[0], Settlement.release);
});

void test('a queue group is reset only in a topic that it consumes', async () => {
  await admin.createQueue('attached', { partitions: 1 });
  await admin.createTopic('foreign', { partitions: 1 });
  await admin.seekGroup('attached', 'attached', { 0: 0 });
  await assert.rejects(admin.seekGroup('attached', 'foreign', { 0: 0 }), {
    code: 'INVALID_REQUEST',
    message: /does not consume topic "foreign"/,
  });
});

void test('a job is found by its position or ID', async () => {
  await failJobs('d');
  const dead = await admin.findJob({ topic: 'd', id: '1' });
  assert.deepEqual([dead.state, dead.offset, dead.attempts, dead.error], ['dead', 1n, 1, 'bad']);
  assert.deepEqual(dead.deadLetter, { topic: 'd.dead', partition: 0, offset: 1n });
  assert.equal((await admin.findJob(await client.producer().send('d', 'v'))).state, 'ready');
  const delayed = await client.producer().send('d', 'v', { id: 'later', delay: 600_000 });
  const later = await admin.findJob({ topic: 'd', id: 'later' });
  assert.deepEqual([later.state, later.offset, Boolean(later.until)], ['scheduled', null, true]);
  assert.equal((await admin.findJob({ topic: 'd', id: 'absent' })).state, 'unknown');
  await assert.rejects(admin.findJob(delayed), /or an id/);
});

void test('a job that throws out of a stored iterator uses an attempt', async () => {
  await admin.createTopic('poison', { partitions: 1 });
  await client.producer().send('poison', 'job');
  for (const attempt of [1, 2]) {
    const work = async (): Promise<void> => {
      await using worker = client.queueConsumer('poison', 'poison');
      const jobs = worker.messages();
      for await (const job of jobs) throw new Error(String(job.attempt));
    };
    await assert.rejects(work, { message: String(attempt) });
  }
});

void test('a polled job uses an attempt at close, even while a loop is running', async () => {
  await admin.createTopic('mixed', { partitions: 1 });
  for (const value of ['polled', 'running']) await client.producer().send('mixed', value);
  const worker = client.queueConsumer('mixed', 'mixed', { prefetch: 2 });
  await worker.poll();
  await worker.messages().next();
  await worker.close(0);
  await using next = client.queueConsumer('mixed', 'mixed');
  for await (const job of next.messages()) {
    void job.ack();
    if (String(job.record.value) !== 'polled') continue;
    assert.equal(job.attempt, 2);
    break;
  }
});

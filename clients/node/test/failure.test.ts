// What a worker reports when something goes wrong.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';

import { connect } from 'pulsemq';

import { startBroker } from './broker.js';
import { warning } from './warning.js';

const broker = await startBroker();
const client = await connect(broker.address);
after(() => client.close().then(broker.stop));

/** Fails a job in a new queue, and returns the reason in its dead letter. */
async function reasonOf(queue: string, handler: () => unknown): Promise<string> {
  await client.admin.createQueue(queue, { config: { 'queue.max.deliveries': '1' } });
  await client.producer().send(queue, 'job');
  const worker = client.queueConsumer(queue, queue);
  await using dead = await client.consumer(`${queue}.dead`);
  const [[record]] = await Promise.all([
    dead.poll().finally(() => void worker.close()),
    worker.handle(handler),
  ]);
  return String(record?.headers.find(([name]) => name === 'mq-reason')?.[1]);
}

void test('a worker with a misspelled topic warns', async () => {
  const warned = warning(/topic "emials" does not exist; group "senders" is waiting/);
  const worker = client.queueConsumer('senders', 'emials');
  await warned.finally(() => worker.close());
});

void test('anything can be thrown', async () => {
  const fail = (): never => {
    throw Object.assign(Object.create(null), { status: 503 });
  };
  assert.match(await reasonOf('bare', fail), /^nacked: .*status: 503 }$/);
  await assert.rejects(client.transact(fail), { status: 503 });
});

void test('a stack trace is reported and logged', async () => {
  function render(): never {
    throw new RangeError('no template');
  }
  const warned = warning(/^RangeError: no template$/);
  assert.match(
    await reasonOf('traced', function mail() {
      render();
    }),
    /^nacked: RangeError: no template\nStack trace:\nrender \(failure.test.js:\d+:\d+\)\nmail [^\n]*$/,
  );
  assert.match((await warned).detail ?? '', /^ {4}at render .*\n {4}at mail /);
});

void test('a long error leaves room for whole lines of its stack trace', async () => {
  const error = new Error('€'.repeat(400));
  error.stack = '\n    at step (/srv/app/steps.js:1:1)'.repeat(100);
  const reason = await reasonOf('long', () => Promise.reject(error));
  assert.match(reason, /^nacked: Error: €{168}\nStack trace:(\nstep \(steps.js:1:1\)){25}$/);
});

void test('a worker warns of an outage', async () => {
  const { address, stop } = await startBroker();
  await using own = await connect(address);
  await own.admin.createQueue('down', { partitions: 1 });
  await own.producer().send('down', 'job');
  await (await own.queueConsumer('down', 'down').poll())?.ack();
  await Promise.all([warning(/UNREACHABLE.*retrying topic "down" partition 0/), stop()]);
});

void test('an outcome that cannot take effect fails, and warns if nobody awaits it', async () => {
  await client.admin.createQueue('late');
  await client.producer().send('late', 'job');
  const worker = client.queueConsumer('late', 'late');
  const { value: job } = await worker.messages().next();
  assert.ok(job);
  await worker.close(0);
  await using other = client.queueConsumer('late', 'late');
  const again = await other.poll();
  const warned = warning(/LEASE_LOST/);
  const nacked = job.nack();
  await warned;
  await assert.rejects(nacked, { code: 'LEASE_LOST' });
  await again?.ack();
  await again?.ack(); // the same outcome returns the first result
  assert.throws(() => again?.nack(), /already settled/);
});

for (const commitInterval of [3_600_000, false] as const) {
  void test(`a gap is committed before it is reported: commitInterval ${String(commitInterval)}`, async () => {
    const name = `gap-${String(commitInterval)}`;
    await client.admin.createTopic(name, { partitions: 1 });
    for (let i = 0; i < 4; i++) await client.producer().send(name, 'v');
    const first = client.groupConsumer(name, name, { commitInterval });
    await first.poll({ most: 1 });
    await first.commit();
    await first.close();
    await client.admin.deleteRecords(name, 0, 3);
    await using second = client.groupConsumer(name, name, { commitInterval });
    await assert.rejects(second.poll(), { code: 'OFFSET_OUT_OF_RANGE', stopped: false });
    assert.equal((await client.admin.groupOffsets(name))[0]?.committed, 3n);
  });
}

void test('a commit does not wait for a node that is down', async (t) => {
  await client.admin.createQueue('offline');
  await client.producer().send('offline', 'v');
  await using consumer = client.groupConsumer('readers', 'offline', { commitInterval: false });
  await consumer.poll();
  const { cluster } = consumer as unknown as { cluster: { dialer: { isDown(): boolean } } };
  const down = t.mock.method(cluster.dialer, 'isDown', () => true);
  await assert.rejects(consumer.commit(), /still unreachable/);
  down.mock.restore();
  await consumer.commit();
});

// A running job that loses its lease is reported and canceled.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { after, test } from 'node:test';

import { connect } from 'pulsemq';

import { startBroker } from './broker.js';
import { warnings } from './topic.js';

const broker = await startBroker();
const client = await connect(broker.address);
after(() => client.close().then(broker.stop));

await client.admin.createTopic('t', { partitions: 1 });
await client.producer().send('t', 'v');

void test('the handle timeout aborts a job, and warns', async (t) => {
  const log = warnings(t);
  await using worker = client.queueConsumer('slow', 't', { ackTimeout: 1000, handleTimeout: 1 });
  const job = await worker.poll();
  assert.ok(job);
  await once(job.signal, 'abort');
  assert.match(log.join(), /lost its lease.*"slow".*offset 0.*handleTimeout/);
});

void test('the timeout of a close aborts a job, and warns', async (t) => {
  const log = warnings(t);
  const worker = client.queueConsumer('closed', 't');
  await worker.handle(async (job) => {
    void worker.close(10);
    await once(job.signal, 'abort');
  });
  await worker.close();
  assert.match(log.join(), /lost its lease.*"closed".*when the worker closed/);
});

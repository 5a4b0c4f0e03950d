// The test broker's controls, and the search for its binary.
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';

import { connect } from 'pulsemq';

import { findProgram } from '../src/test-broker/program.js';
import { startBroker } from './broker.js';

void test('a job with three replicas is retried after a restart', async (t) => {
  const broker = await startBroker({}, { nodes: 3 });
  const client = await connect(broker.address);
  t.after(() => client.close().finally(broker.stop));
  await client.admin.createQueue('jobs', { replicas: 3, config: { 'queue.backoff.ms': '1h' } });
  await client.producer().send('jobs', 'job');
  await assert.rejects(broker.waitUntilIdle('misspelled', 0), /not idle/);
  await assert.rejects(broker.waitUntilIdle('jobs', 0), /1 ready, 0 running/);
  const worker = client.queueConsumer('jobs', 'jobs');
  const job = await worker.poll();
  await assert.rejects(broker.waitUntilIdle('jobs', 0), /0 ready, 1 running/);
  await job?.nack();

  await broker.restart();
  await broker.waitUntilIdle('jobs', 120_000);
  assert.equal(await broker.retryNow('jobs'), 1);
  const retried = await worker.poll();
  assert.equal(retried?.attempt, 2);
  await retried.ack();
});

void test('messages are complete', async (t) => {
  const broker = await startBroker({}, { topics: ['events'] });
  t.after(broker.stop);
  const client = await connect(broker.address);
  const producer = client.producer();
  const values = [null, '', Buffer.alloc(70_000, 255), ...Array<string>(1000).fill('é')];
  const options = { key: Buffer.of(254), headers: { kind: 'test' } };
  await Promise.all(values.map((value) => producer.send('events', value, options)));
  const consumed = [];
  for await (const record of await client.consumer('events')) {
    delete record.leaderEpoch; // the HTTP API doesn't return it
    if (consumed.push(record) === values.length) break;
  }
  await client.close();
  assert.deepEqual(await broker.messages('events'), consumed);
  await assert.rejects(broker.messages('absent'), /absent/);
});

void test('the search for the binary', (t) => {
  const project = realpathSync(mkdtempSync(join(tmpdir(), 'pulsemq-node')));
  t.after(() => {
    rmSync(project, { recursive: true });
  });
  const install = (name: string): string => {
    const directory = join(project, 'node_modules', name);
    mkdirSync(directory, { recursive: true });
    writeFileSync(join(directory, 'package.json'), '{}');
    return directory;
  };
  const env = { PATH: project };
  const host = { env, platform: 'darwin', arch: 'arm64', cwd: () => project } as const;
  assert.throws(() => findProgram(host), /npm install --save-dev pulsemq-test-broker/);
  assert.throws(() => findProgram({ ...host, platform: 'win32' }), /win32-arm64.*WSL/);
  install('pulsemq-test-broker');
  install('pulsemq-test-broker-linux-x64');
  assert.throws(() => findProgram(host), /darwin-arm64.*--include=optional/);
  writeFileSync(join(project, 'pulsemq'), '');
  assert.equal(findProgram(host), 'pulsemq');
  const packaged = install('pulsemq-test-broker-darwin-arm64');
  assert.equal(findProgram(host), join(packaged, 'pulsemq'));
  assert.equal(findProgram({ ...host, env: { PULSEMQ_BIN: 'chosen' } }), 'chosen');
});

// Consumers warn of an object that is missing from tiered storage, and skip nothing.
import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout } from 'node:timers/promises';

import { connect } from 'pulsemq';

import { startBroker } from './broker.js';

for (const kind of ['groupConsumer', 'queueConsumer'] as const) {
  void test(
    `${kind} warns of a missing object and waits for it`,
    { timeout: 180_000 },
    async (t) => {
      const bucket = mkdtempSync(join(tmpdir(), 'pulsemq-bucket'));
      const broker = await startBroker({
        'remote.url': bucket,
        'storage.retention-interval': '100ms',
      });
      const reported: string[] = [];
      const warned = (e: Error): void => {
        if (e.message.startsWith('STORAGE_ERROR')) reported.push(e.message);
      };
      process.on('warning', warned);
      const failures: Error[] = [];
      const client = await connect(broker.address, { onError: (e) => failures.push(e) });
      t.after(async () => {
        process.off('warning', warned);
        await client.close().then(broker.stop);
        rmSync(bucket, { recursive: true });
      });
      const config = { 'remote.storage.enable': 'true', 'local.retention.bytes': '0' };
      await client.admin.createTopic('t', { partitions: 1, config });
      const producer = client.producer();
      for (let i = 0; i < 20; i++) await producer.send('t', new Uint8Array(900_000)); // fills an object

      let key;
      while (!key) {
        await setTimeout(50, undefined, t);
        const keys = readdirSync(bucket, { recursive: true, encoding: 'utf8' });
        key = keys.sort().find((k) => k.includes('/data/'));
      }
      renameSync(join(bucket, key), join(bucket, 'hidden'));

      const firstOffset = async (group: string): Promise<bigint | undefined> => {
        const consumer = client[kind](group, 't');
        try {
          for await (const m of consumer) return ('record' in m ? m.record : m).offset;
          return undefined;
        } finally {
          await consumer.close();
        }
      };
      // Reads succeed until the broker has deleted its local copy.
      let reading = firstOffset('g');
      for (let i = 0; !reported.length; i++) {
        if ((await Promise.race([reading, setTimeout(50, -1n, t)])) === 0n)
          reading = firstOffset(`g${i}`);
      }
      renameSync(join(bucket, 'hidden'), join(bucket, key));
      assert.equal(await reading, 0n);
      assert.match(reported.join('\n'), /^STORAGE_ERROR.*; retrying topic "t" partition 0$/);
      assert.deepEqual(failures, []);
    },
  );
}

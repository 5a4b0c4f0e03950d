// Consumers share the event loop with other work. These tests count its turns, in simulated time.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';

import type { GroupConsumer } from '../src/consume/group.js';
import { join } from './group.js';

const readers: Record<string, (group: GroupConsumer, work: () => void) => Promise<void>> = {
  handle: (group, work) => group.handle(work),
  handleBatches: (group, work) => group.handleBatches(work, { batchSize: 1 }),
  'for await': async (group, work) => {
    for await (const record of group) {
      work();
      group.ack(record);
    }
  },
};

const cases = [
  { backlog: [120], concurrency: 1 },
  { backlog: [120], concurrency: 4 },
  { backlog: [40, 40, 40], concurrency: 1 },
  { backlog: [40, 40, 40], concurrency: 4 },
];
const total = 120;

for (const [name, read] of Object.entries(readers)) {
  for (const { backlog, concurrency } of cases) {
    const label = `${name}, ${backlog.length} partitions, concurrency ${concurrency}`;

    void test(`other work in each turn does not slow a consumer: ${label}`, async (t) => {
      const { nodes, group } = await join(t, backlog, { concurrency });
      let handled = 0;
      let turns = 0;
      void read(group, () => handled++);
      for (; handled < total && turns < 3 * total; turns++) {
        nodes.block(20);
        await setImmediate();
      }
      assert.ok(turns <= 5, `expected at most 5 turns for ${total} messages, but got ${turns}`);
    });

    void test(`a consumer that never waits lets other work run: ${label}`, async (t) => {
      const { nodes, group } = await join(t, backlog, { concurrency });
      let handled = 0;
      let most = 0;
      void read(group, () => {
        handled++;
        nodes.block(0.5);
      });
      for (let turns = 0, before = 0; handled < total && turns < 3 * total; turns++) {
        await setImmediate();
        most = Math.max(most, handled - before);
        before = handled;
      }
      assert.equal(handled, total);
      assert.ok(most <= 20, `expected at most 20 messages in one turn, but got ${most}`);
    });
  }
}

void test('a handler that seeks in every call lets other work run', async (t) => {
  const backlog = Array<number>(20).fill(2);
  const { nodes, group } = await join(t, backlog, {});
  let handled = 0;
  let most = 0;
  void group.handle((record) => {
    handled++;
    nodes.block(5);
    group.seek(record.topic, record.partition, 2);
  });
  for (let turns = 0, before = 0; handled < backlog.length && turns < total; turns++) {
    await setImmediate();
    most = Math.max(most, handled - before);
    before = handled;
  }
  assert.equal(handled, backlog.length);
  assert.ok(most <= 2, `expected at most 2 slow calls in one turn, but got ${most}`);
});

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { PollLimit } from '../src/consume/poll-limit.js';
import { start, warnings } from './topic.js';

const cases: [string, (count: number) => number, number[]][] = [
  ['0.2 s per message', (count) => 200 * count, [1, 4, 16, 50, 50, 50]],
  ['40 s per poll', () => 40_000, [1, 2, 4, 8, 16, 32]],
  ['40 s per message', (count) => 40_000 * count, [1, 2, 1, 1, 1, 1]],
  ['no measurable time', () => 0, [1, 4, 16, 64, 256, 1024]],
];

for (const [name, msFor, expected] of cases) {
  void test(`polls grow as far as they fit a rebalance and a shutdown: ${name}`, () => {
    const limit = new PollLimit(300_000, 60_000);
    const sizes = expected.map(() => {
      const count = Math.min(limit.most, limit.combined(false));
      limit.measured(count, msFor(count));
      return count;
    });
    assert.deepEqual(sizes, expected);
  });
}

const closings: [number, (number | 'poll' | 'loop' | 'handler' | 'slow')[], boolean][] = [
  [50, ['poll'], true],
  [50, ['poll', 'poll'], true],
  [1, ['poll'], false],
  [5, ['poll', 'poll'], false],
  [50, [10], false],
  [50, ['poll', 'loop'], false],
  [50, ['loop'], false],
  [50, ['handler'], false],
  [50, ['poll', 'slow', 'poll'], false], // the time limits the second poll
];

for (const [stored, reads, warns] of closings) {
  void test(`a group warns if it closes before its polls have grown: ${reads.join()} of ${stored}`, async (t) => {
    const [nodes, topic] = await start(t, 1);
    const log = warnings(t);
    const consumer = nodes.client.groupConsumer('g', 't');
    await nodes.run(100);
    for (let i = 0; i < stored; i++) topic.append(0);
    for (const how of reads) {
      if (how === 'slow') await nodes.run(4000);
      else if (how === 'loop') await nodes.finish(consumer.records().next());
      else if (how === 'handler')
        await nodes.finish(consumer.handleBatches(() => void consumer.close()));
      else await nodes.finish(consumer.poll(how === 'poll' ? {} : { most: how }));
    }
    await nodes.finish(consumer.close(100));
    assert.equal(log.filter((text) => text.includes('most: 500')).length, Number(warns));
  });
}

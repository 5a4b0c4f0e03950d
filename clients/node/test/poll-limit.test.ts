import assert from 'node:assert/strict';
import { test } from 'node:test';

import { PollLimit } from '../src/consume/poll-limit.js';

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

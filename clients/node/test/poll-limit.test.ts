import assert from 'node:assert/strict';
import { test } from 'node:test';

import { PollLimit } from '../src/consume/poll-limit.js';

const cases: [string, (count: number) => number, number[]][] = [
  ['20 ms per message', (count) => 20 * count, [100, 400, 500, 500, 500, 500]],
  ['0.2 s per message', (count) => 200 * count, [100, 200, 100, 100, 100, 100]],
  ['20 s per poll', () => 20_000, [100, 200, 400, 800, 1600, 3200]],
  ['40 s per message', (count) => 40_000 * count, [100, 1, 1, 1, 1, 1]],
  ['no measurable time', () => 0, [100, 400, 1600, 6400, 25_600, 102_400]],
];

for (const [name, msFor, expected] of cases) {
  void test(`polls grow as far as they fit a rebalance and a shutdown: ${name}`, () => {
    const limit = new PollLimit(300_000, 60_000);
    const sizes = expected.map(() => {
      const count = limit.most(false);
      limit.measured(count, msFor(count));
      return count;
    });
    assert.deepEqual(sizes, expected);
  });
}

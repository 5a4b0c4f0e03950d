// Compares OpenSet with a map of single offsets.
import assert from 'node:assert/strict';
import { test } from 'node:test';

import { OpenSet } from '../src/consume/open-set.js';

const offsetsMax = 40;
const epochAt = (offset: number): number => Math.floor(offset / 10);

function generator(seed: number): (below: number) => number {
  return (below) => (seed = (seed * 48_271) % 0x7fff_ffff) % below;
}

for (const seed of [1, 2, 3]) {
  void test(`an open set has the offsets that were added and not removed: seed ${seed}`, () => {
    const random = generator(seed);
    const [set, model] = [new OpenSet(), new Map<number, number>()]; // the time of each offset
    for (let step = 0; step < 2000; step++) {
      const base = random(offsetsMax);
      if (random(3)) {
        const [since, epoch, most] = [random(2), epochAt(base), base + 1 + random(5)];
        let next = base;
        while (next < most && !model.has(next) && epochAt(next) === epoch) model.set(next++, since);
        const before = epochAt(base - 1);
        if (next > base) set.add({ base: BigInt(base), next: BigInt(next), before, epoch, since });
      } else {
        const next = base + random(12);
        const removed = [...model.keys()].filter((n) => n >= base && n < next && model.delete(n));
        assert.equal(set.remove(BigInt(base), BigInt(next)), removed.length > 0);
      }
      const sorted = [...model.keys()].sort((a, b) => a - b);
      for (let n = 0; n < offsetsMax + 5; n++) {
        const first = sorted.find((offset) => offset >= n);
        const expected =
          first === undefined ? first : { offset: BigInt(first), epoch: epochAt(first - 1) };
        assert.deepEqual(set.positionFrom(BigInt(n)), expected);
        assert.equal(set.find(BigInt(n))?.since, model.get(n));
        assert.equal(set.hasBelow(BigInt(n)), (sorted[0] ?? n) < n);
      }
    }
  });
}

void test('a set that is full covers new messages with its last range', () => {
  const set = new OpenSet();
  for (let n = 0n; n < 100n; n += 2n)
    set.addBounded({ base: n, next: n + 1n, before: 1, epoch: 1, since: 0 }, 3);
  const ranges = set.clear().map(({ base, next }) => [base, next].join('-'));
  assert.deepEqual(ranges, ['0-1', '2-3', '4-99']);
});

void test('consecutive messages share a range', () => {
  const set = new OpenSet();
  for (let n = 0n; n < 100n; n++) set.add({ base: n, next: n + 1n, before: 1, epoch: 1, since: 0 });
  assert.equal(set.clear().length, 1);
});

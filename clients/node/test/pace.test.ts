// The prefetch rule, in simulated time.
import assert from 'node:assert/strict';
import { test } from 'node:test';

import { Pace } from '../src/queue/pace.js';

const quick = 0.001;

class Worker {
  readonly pace: Pace;
  now = 0;

  constructor(
    private readonly concurrency: number,
    private readonly roundTrip: number,
  ) {
    this.pace = new Pace(concurrency);
  }

  respond(after: number): void {
    this.pace.responded(1, this.now, this.now + after);
    this.now += after;
  }

  /** In each round, waits a round trip for the jobs that the credit allows, and runs them. */
  rounds(count: number, each: number): number[] {
    return Array.from({ length: count }, () => {
      const jobs = this.concurrency + this.pace.prefetch();
      this.respond(this.roundTrip);
      const arrived = this.now;
      for (let i = 0; i < jobs; i++) {
        this.now = arrived + (Math.floor(i / this.concurrency) + 1) * each;
        this.pace.finished(0, arrived, this.now);
      }
      return jobs;
    });
  }
}

void test('a distant worker drains a burst in a few round trips', () => {
  assert.deepEqual(new Worker(1, 250).rounds(6, quick), [1, 1, 6, 49, 421, 3635]);
});

void test('a nearby worker starts without a prefetch', () => {
  assert.deepEqual(new Worker(1, 1).rounds(34, quick), [...Array<number>(33).fill(1), 237]);
});

void test('the prefetch follows the job time and the round trip', () => {
  for (const [concurrency, roundTrip, each, prefetch] of [
    [1, 1, 20, 5],
    [1, 250, 20, 17],
    [1, 250, 1000, 0],
    [32, 250, 1000, 0],
  ] as const) {
    const worker = new Worker(concurrency, roundTrip);
    worker.rounds(3, quick);
    worker.rounds(50, each);
    assert.equal(worker.pace.prefetch(), prefetch);
  }
});

void test('jobs that arrive far apart earn no prefetch', () => {
  for (const roundTrip of [1, 250]) {
    const worker = new Worker(1, roundTrip);
    for (let job = 0; job < 40; job++) {
      worker.now += 10_000; // a large job crosses a slow link
      assert.deepEqual(worker.rounds(1, 0.1), [1]);
    }
  }
});

void test('a worker releases a slow burst that used old credit', () => {
  const worker = new Worker(1, 1);
  worker.rounds(36, 0.1);
  const arrived = worker.now + 60_000;
  for (const job of [1, 2, 3]) {
    const now = arrived + job * 50;
    worker.pace.finished(0, arrived, now);
    assert.equal(worker.pace.hoarding(1000, arrived, now), job === 3);
  }
  assert.equal(worker.pace.prefetch(), 2);
  assert.equal(worker.pace.hoarding(2, arrived, arrived + 150), false);
});

void test('the prefetch shrinks on a saturated link and in a stall', () => {
  const worker = new Worker(1, 250);
  worker.rounds(5, quick);
  worker.respond(10_000);
  worker.pace.waiting(worker.now, worker.now + 300);
  assert.equal(worker.pace.prefetch(), 16);
  worker.pace.waiting(worker.now, worker.now + 400);
  assert.equal(worker.pace.prefetch(), 0);
});

void test('the surplus is declined once per horizon', () => {
  const pace = new Pace(1);
  pace.progressAt = 0;
  assert.equal(pace.shouldDecline(50, 90), false);
  assert.equal(pace.shouldDecline(50, 110), true);
  pace.declined(2, 110);
  assert.equal(pace.shouldDecline(120, 200), false);
});

void test('brokers with declined jobs take turns', () => {
  const pace = new Pace(1);
  for (const node of [3, 2, 3]) pace.declined(node, 0);
  const turns = [1000, 1020, 1030, 1060].map((now) =>
    [1, 2, 3].filter((node) => pace.mayGrant(node, now)),
  );
  assert.deepEqual(turns, [[3], [3], [2], [1, 2, 3]]);
});

void test('a turn waits for a slow broker', () => {
  for (const [took, length] of [
    [0, 25],
    [200, 225],
    [9000, 1025],
  ] as const) {
    const pace = new Pace(1);
    pace.declined(2, 0);
    pace.confirmed(2, took);
    const others = [0, length - 1, length].map((ms) => pace.mayGrant(1, 100_000 + ms));
    assert.deepEqual(others, [false, false, true]);
  }
});

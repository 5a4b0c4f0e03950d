import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';

import type { Connection } from '../src/net/connection.js';
import { logIn } from '../src/net/login.js';
import { ignore } from '../src/waiting.js';

// The token expires after 100 seconds. Each step is a wait and the number of events after it.
const secondCalls = {
  fails: {
    call: () => Promise.reject(new Error('issuer down')),
    error: 'issuer down',
    steps: [
      [79_999, 1],
      [1, 2],
      [16_000, 3],
    ],
  },
  hangs: {
    call: () => new Promise<string>(ignore),
    error: 'the token function failed: no response within 10000 ms',
    steps: [
      [80_000, 1],
      [10_000, 2],
      [8000, 3],
    ],
  },
} as const;
for (const [name, { call, error, steps }] of Object.entries(secondCalls)) {
  void test(`a token is renewed at 80% of its lifetime, and after a call that ${name}`, async (t) => {
    t.mock.timers.enable({ apis: ['setTimeout'] });
    const events: string[] = [];
    const live = {
      hello: { mechanisms: ['BEARER'] },
      ask: (_: unknown, { data }: { data: Buffer }) => {
        events.push(String(data));
        return Promise.resolve({ data, lifetimeMs: 100_000n });
      },
    };
    let calls = 0;
    await logIn(live as unknown as Connection, {
      token: () => (++calls === 2 ? call() : `token ${calls}`),
      onError: (e) => events.push(e.message),
      requestTimeout: 10_000,
    });
    for (const [ms, count] of steps) {
      t.mock.timers.tick(ms);
      await setImmediate();
      assert.equal(events.length, count);
    }
    assert.deepEqual(events, ['token 1', `${error}; cannot renew the token`, 'token 3']);
  });
}

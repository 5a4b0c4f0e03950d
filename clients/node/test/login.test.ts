import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';

import type { Connection } from '../src/net/connection.js';
import { logIn } from '../src/net/login.js';

void test('a token is renewed at 80% of its lifetime, and after a failed callback', async (t) => {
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
    token: () => (++calls === 2 ? Promise.reject(new Error('issuer down')) : `token ${calls}`),
    onError: (e) => events.push(e.message),
  });
  for (const [ms, count] of [
    [79_999, 1],
    [1, 2],
    [16_000, 3],
  ] as const) {
    t.mock.timers.tick(ms);
    await setImmediate();
    assert.equal(events.length, count);
  }
  assert.deepEqual(events, ['token 1', 'issuer down; cannot renew the token', 'token 3']);
});

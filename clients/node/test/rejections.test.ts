// Only fixed credentials that stay invalid end a consumer, in simulated time.
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';

import { PulseError } from '../src/errors.js';
import type { Settings } from '../src/net/dialer.js';
import { Rejections } from '../src/net/rejections.js';
import type { Failure } from '../src/protocol/shared.js';
import { calls, codes } from '../src/protocol/tables.js';
import { ignore } from '../src/waiting.js';
import type { Nodes } from './simulation.js';
import { open, start, warnings } from './topic.js';

const rejection = (fields: Partial<Failure>): PulseError =>
  PulseError.refused({ code: codes.UNAUTHENTICATED.number, text: '', ...fields });
const invalid = rejection({ credentialsInvalid: true });

/** Drops the connections, and rejects every later login. */
function rejectLogins(nodes: Nodes, error: PulseError): void {
  nodes.on(calls.hello, ({ magic }, nodeId) => ({
    magic,
    nodeId,
    limits: {},
    mechanisms: ['BEARER'],
  }));
  nodes.on(calls.auth, () => error);
  for (const live of nodes.cluster.dialer.connections())
    live.end(new PulseError('DISCONNECTED', 'closed'));
}

for (const kind of ['consumer', 'groupConsumer', 'queueConsumer'] as const) {
  void test(`an invalid token ends every poll after 30 seconds: ${kind}`, async (t) => {
    const [nodes] = await start(t, 1, { token: 'old' });
    warnings(t);
    const consumer = kind === 'consumer' ? await open(nodes) : nodes.client[kind]('g', 't');
    await nodes.run(100);
    rejectLogins(nodes, invalid);
    nodes.resetLog();
    nodes.stepMs = 50;
    const ended = { code: 'UNAUTHENTICATED', temporary: false, message: /for 30 seconds/ };
    const pollUntilPermanent = async (): Promise<void> => {
      for (let errors = 0; errors < 10; errors++) {
        await consumer.poll().catch((e: unknown) => {
          if (!PulseError.from(e).temporary) throw e;
        });
      }
    };
    await assert.rejects(nodes.finish(pollUntilPermanent()), ended);
    assert.ok(nodes.ms >= 30_000);
    await assert.rejects(consumer.poll(), ended);
  });
}

void test("a watch's rejected logins are rare, are not logged, and don't use up the 30 seconds", async (t) => {
  const [nodes] = await start(t, 1, { token: 'old' });
  const log = warnings(t);
  nodes.cluster.watches.start();
  rejectLogins(nodes, invalid);
  nodes.resetLog();
  nodes.stepMs = 50;
  await nodes.run(40_000);
  assert.deepEqual([nodes.sent(calls.auth).length, log], [4, []]);
  await assert.rejects(nodes.finish(nodes.cluster.any()), { temporary: true });
});

void test('the error says that a user is disabled', async (t) => {
  const [nodes] = await start(t, 1, { token: 'valid', onError: ignore });
  warnings(t);
  rejectLogins(nodes, rejection({ principalDisabled: true }));
  await assert.rejects(nodes.finish(nodes.cluster.any()), /the user is disabled/);
});

/** Returns whether the last of some errors, which are 20 seconds apart, is temporary. */
function staysTemporary(
  t: TestContext,
  settings: Partial<Settings>,
  errors: PulseError[],
): boolean {
  const rejections = new Rejections(settings);
  let now = 0;
  const clock = t.mock.method(performance, 'now', () => now);
  const results = errors.map((error) => {
    now += 20_000;
    return rejections.rejected(error);
  });
  clock.mock.restore();
  return results.every((error) => error.temporary);
}

void test('a rejection is temporary if waiting can help', (t) => {
  const credentials = { user: 'u', secret: 's' };
  const rotating = {
    user: 'u',
    get secret() {
      return 's';
    },
  };
  const three = [invalid, invalid, invalid];
  assert.ok(!staysTemporary(t, { credentials }, three));
  assert.ok(staysTemporary(t, { credentials }, [invalid, rejection({}), invalid, invalid]));
  assert.ok(staysTemporary(t, { credentials: rotating }, three));
  assert.ok(staysTemporary(t, { token: () => 't' }, three));
});

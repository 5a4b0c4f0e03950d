// Where a token may be sent without TLS. The network is simulated, so nothing is dialed.
import assert from 'node:assert/strict';
import { test } from 'node:test';

import { connect } from '../src/client.js';
import { rejectPlaintextToken } from '../src/net/plaintext.js';
import { calls } from '../src/protocol/tables.js';
import { Nodes } from './simulation.js';

const token = 'hush';
const error = { code: 'PLAINTEXT_TOKEN', temporary: false, message: /mqs:.*allowPlaintextToken/ };

void test('a token goes unencrypted only to loopback', () => {
  for (const host of ['localhost', '127.0.0.1', '127.8.9.1', '::1', '0:0:0:0:0:0:0:1'])
    rejectPlaintextToken({ token }, { host, port: 1 });
  for (const host of ['broker.invalid', '127.0.0.1.invalid', '192.0.2.1', '2001:db8::1']) {
    const address = { host, port: 1 };
    assert.throws(() => {
      rejectPlaintextToken({ token }, address);
    }, error);
    rejectPlaintextToken({ token, tls: {} }, address);
    rejectPlaintextToken({ token, allowPlaintextToken: true }, address);
    rejectPlaintextToken({ credentials: { user: 'anna', secret: token } }, address);
  }
});

void test('connect fails immediately if any seed is another host', async (t) => {
  const nodes = await Nodes.start(t);
  nodes.resetLog();
  await assert.rejects(
    nodes.finish(connect('mq://127.0.0.1:1,broker.invalid:2', { token })),
    error,
  );
  assert.equal(nodes.requestCount, 0);
});

void test('a send fails if its leader advertises another host', async (t) => {
  const nodes = await Nodes.start(t, { token: () => token });
  nodes.leaders.fill(2);
  await nodes.finish(nodes.cluster.topic('t'));
  nodes.cluster.brokers.set(2, { host: 'broker.invalid', port: 2 });
  await assert.rejects(nodes.finish(nodes.client.producer().send('t', 'v')), error);
  assert.ok(nodes.sent(calls.hello).every(({ node }) => node === 1));
});

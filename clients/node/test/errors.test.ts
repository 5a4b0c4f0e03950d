// Connection errors lead with their real cause.
import assert from 'node:assert/strict';
import { test } from 'node:test';

import { connect } from 'pulsemq';

import { PulseError } from '../src/errors.js';
import type { Cluster } from '../src/net/cluster.js';
import type { Connection } from '../src/net/connection.js';
import { logIn } from '../src/net/login.js';
import { startBroker } from './broker.js';

void test('a killed node is reported as down', async () => {
  const { address, stop } = await startBroker();
  const client = await connect(address);
  const { cluster } = client as unknown as { cluster: Cluster };
  await client.admin.topics();
  await stop();
  await assert.rejects(cluster.node('consume', 1), {
    code: 'UNREACHABLE',
    message: `UNREACHABLE: node 1 is down (connection refused at ${address})`,
  });
  await client.close();
});

void test('rejected credentials are named', async () => {
  const live = {
    hello: { mechanisms: ['SCRAM-SHA-256', 'BEARER'] },
    ask: () => Promise.reject(new PulseError('UNAUTHENTICATED', 'no reason given')),
  } as unknown as Connection;
  await assert.rejects(logIn(live, { credentials: { user: 'ops', secret: 'mistyped' } }), {
    code: 'UNAUTHENTICATED',
    message: 'UNAUTHENTICATED: wrong user name or password',
  });
  await assert.rejects(logIn(live, { token: 'expired' }), /the broker rejected the token/);
});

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

void test('a wrong advertised address is named', async () => {
  const { address, stop } = await startBroker();
  const client = await connect(address);
  const { cluster } = client as unknown as { cluster: Cluster };
  const { brokers } = cluster as unknown as { brokers: Map<number, unknown> };
  await client.admin.topics();
  brokers.set(7, brokers.get(1));
  await assert.rejects(cluster.node('consume', 7), RegExp(`node 1 at ${address}.*advertised-port`));
  await client.close();
  await stop();
});

void test('rejected credentials are named', async () => {
  const live = {
    hello: { mechanisms: ['SCRAM-SHA-256', 'BEARER'] },
    ask: () => Promise.reject(new PulseError('UNAUTHENTICATED', 'no reason given')),
  } as unknown as Connection;
  const [credentials, requestTimeout] = [{ user: 'ops', secret: 'mistyped' }, 30_000];
  await assert.rejects(logIn(live, { credentials, requestTimeout }), {
    code: 'UNAUTHENTICATED',
    message: 'UNAUTHENTICATED: wrong user name or password',
  });
  const expired = logIn(live, { token: 'expired', requestTimeout });
  await assert.rejects(expired, /the broker rejected the token/);
});

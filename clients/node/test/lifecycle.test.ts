// What creating and closing producers and consumers does to their client, in simulated time.
import assert from 'node:assert/strict';
import { test } from 'node:test';

import { Keepalive } from '../src/net/keepalive.js';
import { calls } from '../src/protocol/tables.js';
import { Nodes } from './simulation.js';

void test('a callback can still send while the client closes', async (t) => {
  const nodes = await Nodes.start(t);
  nodes.assignAll();
  const producer = nodes.client.producer();
  nodes.client.groupConsumer('g', 't', { onRevoked: () => producer.submit('t', 'v') });
  await nodes.run(20);
  await nodes.finish(nodes.client.close());
  assert.equal(nodes.sent(calls.produce).length, 1);
  await assert.rejects(producer.submit('t', 'v'), { code: 'CLOSED' });
});

void test('short timeouts shorten the keepalive of connections without leases', async (t) => {
  const nodes = await Nodes.start(t, { keepalive: 0 });
  const { dialer } = nodes.cluster;
  const [live] = dialer.connections();
  const leasing = await nodes.finish(nodes.cluster.node('consume', 1));
  nodes.client.groupConsumer('g', 't', { sessionTimeout: 20_000 });
  assert.equal(dialer.keepalives.coordinate.interval, 2000);
  nodes.client.producer({ deliveryTimeout: 5000 });
  await nodes.run(2900);
  assert.ok(dialer.connections().some((open) => open === live));
  await nodes.run(600);
  assert.match(String(live?.failure), /no data received/);
  assert.equal(leasing.failure, undefined);
});

void test('a keepalive that the application has set is never shortened', () => {
  const keepalive = new Keepalive(3000);
  keepalive.fitInto(1000);
  assert.equal(keepalive.interval, 3000);
});

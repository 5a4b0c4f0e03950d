// A host name can lead to the wrong node after containers swap their IP addresses.
import assert from 'node:assert/strict';
import { test } from 'node:test';

import { calls } from '../src/protocol/tables.js';
import { Nodes } from './simulation.js';

// Node 1 advertises the seed.
for (const node of [1, 2]) {
  void test(`the client backs off and connects to node ${node} again`, async (t) => {
    const nodes = await Nodes.start(t);
    const { cluster } = nodes;
    nodes.routes.set(node, 3);
    for (let i = 0; i < 100; i++) {
      await assert.rejects(nodes.finish(cluster.node('consume', node)), /found node 3/);
      await nodes.run(20);
    }
    assert.equal(cluster.dialer.connections('consume').length, 0);
    assert.ok(!cluster.dialer.answered.has(3));
    assert.ok(nodes.sent(calls.hello).length < 20);
    nodes.routes.clear();
    await nodes.run(3000);
    assert.equal((await nodes.finish(cluster.node('consume', node))).hello.nodeId, node);
  });
}

for (const [place, port] of Object.entries({ 'its own address': 1, 'a seed': 4 })) {
  void test(`a node stays connected at ${place}`, async (t) => {
    const nodes = await Nodes.start(t);
    const { cluster } = nodes;
    nodes.down.add(2);
    cluster.dialer.answered.set(2, { host: '127.0.0.1', port: 1 });
    cluster.brokers.set(1, { host: '127.0.0.1', port });
    await assert.rejects(nodes.finish(cluster.node('consume', 2)), /found node 1/);
    assert.equal(cluster.dialer.connections('consume').length, 1);
  });
}

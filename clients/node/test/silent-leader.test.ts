// The client keeps pace with the cluster's failure timeout. A backoff here lasts an hour.
import assert from 'node:assert/strict';
import { mock, test, type TestContext } from 'node:test';

import { Connection } from '../src/net/connection.js';
import { watchLeaders } from '../src/net/failover.js';
import { calls, codes } from '../src/protocol/tables.js';
import { Backoff, ignore } from '../src/waiting.js';
import { Nodes } from './simulation.js';

mock.method(Backoff.prototype, 'next', () => 3_600_000);

async function start(t: TestContext, timeout: number, leader = 1): Promise<Nodes> {
  const nodes = await Nodes.start(t);
  nodes.failureTimeoutMs = timeout;
  nodes.leaders = [leader];
  await nodes.finish(nodes.cluster.topic('t'));
  void watchLeaders(nodes.cluster);
  await nodes.run(10);
  nodes.resetLog();
  return nodes;
}

function electNode2(nodes: Nodes, after: number): void {
  setTimeout(() => {
    nodes.leaders = [2];
    nodes.epoch = 2;
  }, after);
}

for (const timeout of [100, 300]) {
  for (const fault of ['silent', 'dialing', 'isolated']) {
    void test(`a send leaves a ${fault} leader with a timeout of ${timeout} ms`, async (t) => {
      const leader = fault === 'dialing' ? 3 : 1;
      const nodes = await start(t, timeout, leader);
      const producer = nodes.client.producer();
      const send = (): Promise<unknown> => nodes.finish(producer.send('t', 'v', { partition: 0 }));
      if (fault !== 'dialing') await send();
      nodes.resetLog();
      if (fault === 'isolated')
        nodes.rejectOnNode1(calls.produce, { code: codes.NOT_LEADER.number, text: '' });
      else nodes.gone.add(leader);
      electNode2(nodes, timeout + 60);
      await send();
      assert.ok(nodes.ms <= timeout + 100, `expected no more than 40 ms more, took ${nodes.ms} ms`);
    });
  }
}

for (const { survivor, connected } of [
  { survivor: 2, connected: true },
  { survivor: 3, connected: true },
  { survivor: 3, connected: false },
]) {
  const verb = connected ? 'find' : 'connect to';
  void test(`polls ${verb} node ${survivor} while the other two are silent`, async (t) => {
    const nodes = await start(t, 300);
    nodes.leaders = [1, 2, connected ? 3 : 2];
    await nodes.finish(nodes.cluster.topic('t', true));
    const producer = nodes.client.producer();
    const send = (): Promise<unknown> =>
      nodes.finish(
        Promise.all([0, 1, 2].map((partition) => producer.send('t', 'v', { partition }))),
      );
    await send();
    nodes.resetLog();
    for (const node of [1, 2, 3]) if (node !== survivor) nodes.gone.add(node);
    setTimeout(() => {
      nodes.leaders = [survivor, survivor, survivor];
      nodes.epoch = 2;
    }, 360);
    await send();
    assert.ok(nodes.ms <= 450, `expected at most 450 ms, took ${nodes.ms} ms`);
  });
}

for (const failing of [false, true]) {
  const kind = failing ? 'failing' : 'healthy';
  void test(`lookups of a ${kind} topic avoid a silent leader, which stays connected`, async (t) => {
    const nodes = await start(t, 300);
    const live = await nodes.finish(nodes.cluster.node('produce', 1));
    const producer = nodes.client.producer();
    await nodes.finish(producer.send('t', 'v', { partition: 0 }));
    nodes.gone.add(1);
    const send = producer.send('t', 'v', { partition: 0 });
    await nodes.run(1000);
    nodes.resetLog();
    for (let i = 0; i < 20; i++) {
      (await nodes.cluster.topic('t')).failing = failing;
      await nodes.finish(nodes.cluster.topic('t', true));
    }
    assert.ok(nodes.ms <= 100, `expected at most 100 ms, took ${nodes.ms} ms`);
    assert.equal(live.failure, undefined);
    electNode2(nodes, 0);
    await nodes.finish(send);
  });
}

for (const leader of [1, 2]) {
  void test(`a slow broker keeps its connection while node ${leader} leads`, async (t) => {
    const nodes = await start(t, 100, leader);
    const live = await nodes.cluster.node('produce', 1);
    live.listeners.set(1n, ignore); // it waits, and gets no response to its pings
    await nodes.run(1000);
    assert.equal(live.failure, undefined);
    assert.ok(nodes.sent(calls.metadata).filter((s) => s.request.names.length).length <= 1);
    live.heard = true;
    nodes.resetLog();
    await nodes.run(75);
    assert.equal(nodes.requestCount, 0);
  });
}

void test('idle connections are pinged, and waiting ones share the pings', async (t) => {
  const nodes = await start(t, 300);
  nodes.stepMs = 5;
  const tell = t.mock.method(Connection.prototype, 'tell', function (this: Connection) {
    this.heard = true;
    this.silentTicks = 0;
  });
  await nodes.run(2000);
  assert.ok(tell.mock.callCount() >= 1, 'an idle client would not notice a silent broker');
  tell.mock.resetCalls();
  for (const role of ['consume', 'coordinate'] as const)
    (await nodes.finish(nodes.cluster.node(role, 1))).listeners.set(1n, ignore);
  await nodes.run(4500);
  const pings = tell.mock.callCount();
  tell.mock.restore();
  assert.ok(pings >= 18 && pings <= 22, `expected about 20 pings, got ${pings}`);
  assert.equal(nodes.sent(calls.metadata).length, 0);
});

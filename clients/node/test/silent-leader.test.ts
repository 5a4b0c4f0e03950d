// The client learns of new leaders from its watches, in simulated time. A backoff lasts an hour.
import assert from 'node:assert/strict';
import net from 'node:net';
import { mock, test, type TestContext } from 'node:test';

import { PulseError } from '../src/errors.js';
import { Connection } from '../src/net/connection.js';
import { Keepalive } from '../src/net/keepalive.js';
import { TopicSelection } from '../src/protocol/metadata.js';
import { calls, codes } from '../src/protocol/tables.js';
import { Backoff } from '../src/waiting.js';
import { Nodes } from './simulation.js';
import { warnings } from './topic.js';

mock.method(Backoff.prototype, 'next', () => 3_600_000);

/** The time from a failure to the new leader, in milliseconds. */
const election = 360;

async function start(t: TestContext, leader = 1, holdsWatches = true): Promise<Nodes> {
  const nodes = await Nodes.start(t);
  Object.assign(nodes, { leaders: [leader], holdsWatches });
  await nodes.finish(nodes.cluster.topic('t'));
  nodes.cluster.watches.start();
  await nodes.run(300);
  nodes.resetLog();
  return nodes;
}

function electNode2(nodes: Nodes): void {
  nodes.resetLog();
  setTimeout(() => {
    nodes.elect([2]);
  }, election);
}

const send = (nodes: Nodes, producer = nodes.client.producer()): Promise<unknown> =>
  nodes.finish(producer.send('t', 'v', { partition: 0 }));

function assertAtMost(nodes: Nodes, ms: number): void {
  assert.ok(nodes.ms <= ms, `expected at most ${ms} ms, took ${nodes.ms} ms`);
}

for (const idle of [0, 700, 1100]) {
  for (const fault of ['silent', 'dialing', 'isolated']) {
    void test(`a send leaves a ${fault} leader after ${idle} ms of idling`, async (t) => {
      t.mock.method(Math, 'random', () => 0); // the second watch goes to node 2
      const leader = fault === 'dialing' ? 3 : 1;
      const nodes = await start(t, leader);
      const producer = nodes.client.producer();
      if (fault !== 'dialing') await send(nodes, producer);
      await nodes.run(idle);
      if (fault === 'isolated')
        nodes.rejectOnNode1(calls.produce, { code: codes.NOT_LEADER.number, text: '' });
      else nodes.gone.add(leader);
      electNode2(nodes);
      await send(nodes, producer);
      assertAtMost(nodes, election + 20);
    });
  }
}

void test('an idle producer has left a silent leader before its next send', async (t) => {
  const nodes = await start(t);
  nodes.gone.add(1);
  electNode2(nodes);
  await nodes.run(election + 20);
  nodes.resetLog();
  await send(nodes);
  assertAtMost(nodes, 10);
});

void test('a send fails over if the brokers ignore its watches', async (t) => {
  const nodes = await start(t, 1, false);
  const producer = nodes.client.producer();
  await send(nodes, producer);
  nodes.gone.add(1);
  electNode2(nodes);
  await send(nodes, producer);
  assertAtMost(nodes, election + 2100);
});

void test('a lookup leaves a silent broker that leads nothing', async (t) => {
  const nodes = await start(t, 2, false); // no broker lists the silent one
  nodes.gone.add(1);
  nodes.stepMs = 5;
  await nodes.finish(nodes.cluster.topic('t', true));
  assertAtMost(nodes, 4000);
});

void test('a PING confirms a silent node that is listed without news', async (t) => {
  const nodes = await start(t);
  const live = await nodes.finish(nodes.cluster.node('consume', 3));
  nodes.gone.add(3);
  nodes.stepMs = 5;
  await nodes.run(1400);
  assert.equal(live.failure?.code, undefined, 'expected the client to wait for the PING');
  await nodes.run(1500);
  assert.match(String(live.failure), /stopped responding/);
});

void test("a watch moves on if an address leads to the other watch's broker", async (t) => {
  t.mock.method(Math, 'random', () => 0); // the second watch tries node 2 first
  const nodes = await Nodes.start(t);
  nodes.routes.set(2, 1);
  nodes.cluster.watches.start();
  await nodes.run(1000);
  assert.ok(
    nodes.sent(calls.metadata).some(({ node }) => node === 3),
    'expected a watch at node 3',
  );
});

void test('a silent leader keeps its connection, and lookups avoid it', async (t) => {
  const nodes = await start(t);
  const live = await nodes.cluster.node('produce', 1);
  nodes.gone.add(1);
  nodes.elect([1]);
  nodes.stepMs = 5;
  for (const pause of [20, 5000]) {
    await nodes.run(pause);
    assert.notEqual((await nodes.cluster.any()).hello.nodeId, 1);
  }
  assert.equal(live.failure, undefined);
});

void test('a former leader that responds keeps its connections', async (t) => {
  const nodes = await start(t);
  const live = await nodes.finish(nodes.cluster.node('consume', 1));
  nodes.elect([2]);
  nodes.stepMs = 5;
  await nodes.run(3000);
  assert.equal(live.failure, undefined);
});

for (const [brokers, perSecond] of Object.entries({ waiting: 2, ignoring: 8, rejecting: 8 })) {
  void test(`an idle client sends ${brokers} brokers few requests, and logs nothing`, async (t) => {
    const nodes = await start(t, 1, brokers !== 'ignoring');
    const log = warnings(t);
    if (brokers === 'rejecting') nodes.refuse(calls.metadata, 'SHUTTING_DOWN');
    nodes.stepMs = 10;
    await nodes.run(10_000);
    const count = nodes.sent(calls.metadata).length;
    assert.ok(count > 0 && count <= 10 * perSecond, `expected few requests, got ${count}`);
    assert.deepEqual(log, []);
  });
}

void test('a client of a single broker does not watch', async (t) => {
  const nodes = await Nodes.start(t);
  for (const node of [2, 3]) nodes.cluster.brokers.delete(node);
  nodes.cluster.watches.start();
  nodes.resetLog();
  await nodes.run(1000);
  assert.equal(nodes.requestCount, 0);
});

void test("a watch keeps a node's last working address", async (t) => {
  const nodes = await start(t);
  const address = { host: 'localhost', port: 3 };
  nodes.cluster.brokers.set(3, address);
  await nodes.run(1100);
  assert.equal(nodes.cluster.brokers.get(3), address);
});

void test('a watch does not delay a request that needs the whole window', (t) => {
  const socket = new net.Socket();
  const write = t.mock.method(socket, 'write', () => true);
  // Until its handshake, a connection has a window of one request.
  const live = new Connection(socket, 'peer', { keepalive: new Keepalive(0), requestTimeout: 1e6 });
  const blank = { names: [], ids: [], cursor: new Uint8Array(), pageTopicsMax: 0 };
  void live.ask(calls.metadata, { ...blank, selection: TopicSelection.ids, watchEpoch: 1n });
  for (let i = 0; i < 2; i++) void live.ask(calls.initProducer, {});
  live.end(new PulseError('CLOSED', ''));
  assert.equal(write.mock.callCount(), 2, 'expected the watch and one request');
});

// JSON payloads, and the events that every SDK writes: clients/conformance/events.json.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';

import { connect, json } from 'pulsemq';

import { startBroker } from './broker.js';

type Written = Record<string, Record<string, string>>;

const written = JSON.parse(readFileSync('../conformance/events.json', 'utf8')) as Written;
const text = 'Zoë "7"\n😀';
const events: Record<string, unknown> = {
  union: { type: 'refunded', order: 'o-7', reason: text },
  decimal: { total: '12345678901234567.89' },
  time: { at: new Date('2026-01-02T03:04:05.678Z') },
  integer: { id: 2n ** 53n + 1n },
  string: text,
};

void test('the events of every SDK are read', () => {
  const serializers: Record<string, ReturnType<typeof json>> = {
    decimal: json(undefined, { asStrings: ['total'] }),
    time: json((value) => ({ at: new Date((value as { at: string }).at) })),
  };
  for (const [name, bySdk] of Object.entries(written)) {
    for (const [sdk, value] of Object.entries(bySdk)) {
      const read = (): unknown => (serializers[name] ?? json()).deserialize(Buffer.from(value));
      if (value === text) assert.throws(read, SyntaxError);
      else assert.deepEqual(read(), events[name], `${name} from ${sdk}`);
    }
  }
});

void test('events are written as the other SDKs expect', async (t) => {
  const broker = await startBroker();
  t.after(broker.stop);
  await using client = await connect(broker.address);
  await client.admin.createTopic('events', { partitions: 1 });
  const consumer = await client.consumer('events');
  for (const [name, { node }] of Object.entries(written)) {
    await client.producer('events').send(events[name]);
    const [record] = await consumer.poll();
    assert.ok(record);
    assert.equal(String(record.value), node);
    assert.equal(record.headers.length, 0);
  }
  await client.producer().send('events', text);
  assert.equal(String((await consumer.poll())[0]?.value), written.string?.java);
});

void test('with bigints set to false, large integers are rounded', () => {
  const value = '[9007199254740993,100000000000000000000]';
  const rounding = json(undefined, { bigints: false });
  assert.deepEqual(rounding.deserialize(Buffer.from(value)), JSON.parse(value));
});

void test('by default, every unsafe integer is a bigint', () => {
  const exact = json();
  const value = {
    numbers: [1, -1.5e-7, 0.1 + 0.2, 2 ** 53 - 1, 1e300, true, null],
    large: [2n ** 53n, 10n ** 20n, -(2n ** 63n), { id: 10n ** 30n }],
    'a "1" \\': ': 9007199254740993\\',
    ['__proto__']: { n: 7 },
  };
  assert.deepEqual(exact.deserialize(Buffer.from(exact.serialize(value))), value);
  assert.throws(() => json().deserialize(Buffer.from('[09007199254740993]')), SyntaxError);
  const prices = Buffer.from('{"a":{"price":[19.90,2],"n":3}}');
  assert.deepEqual(json(undefined, { asStrings: ['price'] }).deserialize(prices), {
    a: { price: ['19.90', '2'], n: 3 },
  });
});

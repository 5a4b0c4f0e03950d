// Batches, keys, addresses and SCRAM, held to the golden vectors.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';

import { parseBrokers, show } from '../src/net/address.js';
import { scram } from '../src/net/login.js';
import { prepare } from '../src/produce/message.js';
import { Batch } from '../src/records/batch.js';
import { Builder } from '../src/records/builder.js';
import { codecFor, decompress } from '../src/records/codec.js';
import { plainCrc32c } from '../src/records/crc.js';
import { partitionFor } from '../src/records/partitioner.js';

interface Vectors {
  keys: { key: string; partitions: number; partition: number }[];
  frames: { fields: { data: string } }[];
  batches: {
    name: string;
    batch: string;
    records_crc: string;
    records: { headers: unknown[] | null }[] | null;
    fields: { codec: string; producer_id: string; producer_epoch: number; base_sequence: number };
  }[];
}

const load = (name: string): Vectors =>
  JSON.parse(readFileSync(`../../proto/testdata/vectors/${name}.json`, 'utf8')) as Vectors;
const hex = (data: Buffer | null): string | null => data && data.toString('hex');
const place = { topic: 't', partition: 0 };

void test('batches are read', () => {
  for (const vector of [...load('batches').batches, ...load('batches_foreign').batches]) {
    const bytes = Buffer.from(vector.batch, 'hex');
    const plain = decompress(bytes.readUInt8(22) & 7, bytes.subarray(61));
    assert.equal(plainCrc32c(plain), parseInt(vector.records_crc, 16), vector.name);
    const records = new Batch(bytes).records(place).map((r) => ({
      offset: String(r.offset),
      timestamp: String(r.timestamp),
      key: hex(r.key),
      value: hex(r.value),
      headers: r.headers.map(([k, v]) => ({ key: hex(Buffer.from(k)), value: hex(v) })),
    }));
    const golden = vector.records?.map((r) => ({ ...r, headers: r.headers ?? [] }));
    if (golden) assert.deepEqual(records, golden);
    assert.throws(() => Batch.split(bytes.subarray(0, -1)), /truncated/);
  }
});

void test("a header's name may differ from that of the previous record", () => {
  // The character codes of 'Ã©' are the UTF-8 bytes of 'é'.
  const names = ['type', 'type', 'typo', 'typ', '', 'Ã©', 'é'];
  const builder = new Builder();
  for (const name of names) builder.add(prepare('v', { headers: [[name, 'v']] }), 1 << 20);
  const batch = builder.build(codecFor('none'), { producerId: -1n, producerEpoch: -1 }, -1);
  const read = new Batch(batch).records(place).map(({ headers }) => headers[0]?.[0]);
  assert.deepEqual(read, names);
});

void test('batches are built', () => {
  for (const { name, batch, fields } of load('batches').batches) {
    if (fields.codec !== 'none' || name === 'stored' || name === 'append time') continue;
    const builder = new Builder();
    for (const r of new Batch(Buffer.from(batch, 'hex')).records(place)) builder.add(r, 1 << 20);
    const id = { producerId: BigInt(fields.producer_id), producerEpoch: fields.producer_epoch };
    assert.equal(hex(builder.build(codecFor('none'), id, fields.base_sequence)), batch);
  }
});

void test('keys have their partitions', () => {
  for (const { key, partitions, partition } of load('keys').keys) {
    assert.equal(partitionFor(Buffer.from(key, 'hex'), partitions), partition);
  }
});

void test('lists of brokers', () => {
  const { scheme, seeds } = parseBrokers('MQS://a, b:2,[::1]:7,::2/');
  assert.deepEqual([scheme, ...seeds.map(show)], ['mqs', 'a:9090', 'b:2', '[::1]:7', '[::2]:9090']);
  for (const text of ['', 'http://a', 'a:0', 'a:65536', 'a:b', ':1', 'a,,b', 'user@a', 'a/b']) {
    assert.throws(() => parseBrokers(text), /broker list/);
  }
});

void test('SCRAM follows RFC 7677, and believes no broker that does not', async () => {
  const exchange = (old: string, changed: string): Promise<void> => {
    const texts = load('auth').frames.map((f) => Buffer.from(f.fields.data, 'hex').toString());
    const step = (_: string, data: string): Promise<string> => {
      assert.equal(data, texts.shift());
      return Promise.resolve(String(texts.shift()).replace(old, changed));
    };
    return scram(step, 'user', 'pencil', 'rOprNGfwEbeRWgbNEkqO');
  };
  await exchange('', '');
  await assert.rejects(exchange('i=4096', 'i=4095'), /SCRAM challenge is invalid/);
  await assert.rejects(exchange('r=rO', 'r=xx'), /SCRAM challenge is invalid/);
  await assert.rejects(exchange('v=6', 'v=7'), /signature is invalid/);
});

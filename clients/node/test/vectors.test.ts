// Every golden frame and every invalid payload of the protocol, read and written.
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { test } from 'node:test';

import { messages } from '../src/protocol/tables.js';
import { Malformed, Reader, Writer } from '../src/wire.js';

const folder = new URL('../../../../proto/testdata/vectors/', import.meta.url);
const headerBytes = 14;

interface Vectors {
  frames?: { name: string; message: string; frame: string; fields: unknown }[];
  payloads?: { name: string; message: string; bytes: string }[];
}

interface Codec {
  read: (r: Reader) => unknown;
  write: (w: Writer, m: never) => void;
}

function codec(name: string): Codec {
  const found = (messages as Record<string, Codec | undefined>)[name];
  assert.ok(found, `no message ${name}`);
  return found;
}

function decode(message: Codec, payload: Uint8Array): unknown {
  const r = new Reader(payload);
  const value = message.read(r);
  r.done();
  return value;
}

/** Compares a value with a vector's, which has other names, numbers as text and bytes as hex. */
function agree(mine: unknown, golden: unknown, path: string): void {
  if (mine instanceof Uint8Array) mine = Buffer.from(mine).toString('hex');
  if (typeof mine === 'bigint') mine = mine.toString();
  if (mine === undefined) {
    assert.ok(
      golden === null ||
        golden === 0 ||
        golden === '0' ||
        golden === '' ||
        golden === false ||
        (Array.isArray(golden) && golden.length === 0),
      `${path} is absent`,
    );
  } else if (Array.isArray(golden)) {
    assert.ok(Array.isArray(mine) && mine.length === golden.length, path);
    golden.forEach((item, i) => {
      agree((mine as unknown[])[i], item, `${path}[${i}]`);
    });
  } else if (typeof golden === 'object' && golden !== null) {
    for (const [name, value] of Object.entries(golden)) {
      const own = name.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase());
      agree((mine as Record<string, unknown>)[own], value, `${path}.${name}`);
    }
  } else {
    assert.equal(mine, golden, path);
  }
}

for (const name of readdirSync(folder).filter((f) => f.endsWith('.json'))) {
  const vectors = JSON.parse(readFileSync(new URL(name, folder), 'utf8')) as Vectors;
  for (const vector of vectors.frames ?? []) {
    void test(`${name}: ${vector.name}`, () => {
      const payload = Buffer.from(vector.frame, 'hex').subarray(headerBytes);
      const message = codec(vector.message);
      const value = decode(message, payload);
      agree(value, vector.fields, vector.message);
      const w = new Writer();
      message.write(w, value as never);
      assert.equal(Buffer.from(w.done()).toString('hex'), payload.toString('hex'));
    });
  }
  for (const vector of vectors.payloads ?? []) {
    void test(`${name}: ${vector.name}`, () => {
      assert.throws(
        () => decode(codec(vector.message), Buffer.from(vector.bytes, 'hex')),
        Malformed,
      );
    });
  }
}

import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { test } from 'node:test';

import { codecFor, decompress } from '../src/records/codec.js';

const folder = '../conformance/frames';

for (const file of readdirSync(folder).filter((name) => !name.endsWith('.md'))) {
  void test(`${file} of a reference library is read`, () => {
    const [, digest, codec] = file.split('.');
    const content = decompress(codec === 'lz4' ? 3 : 4, readFileSync(`${folder}/${file}`));
    assert.equal(hash('sha256', content).slice(0, 16), digest);
  });
}

void test('every LZ4 frame of a batch is read', () => {
  const reference = readFileSync(`${folder}/linked-with-checksums.d18a9fe1aeb0f573.lz4`);
  const texts = [Buffer.alloc(200_000, 'a'), Buffer.alloc(0), Buffer.from('incompressible')];
  const frames = texts.map((text) => codecFor('lz4').compress(text));
  const content = decompress(3, Buffer.concat([reference, ...frames]));
  assert.ok(content.equals(Buffer.concat([decompress(3, reference), ...texts])));
});

void test('a truncated second LZ4 frame is an error', () => {
  const frame = codecFor('lz4').compress(Buffer.alloc(600, 'a'));
  for (let size = 1; size < frame.length; size++)
    assert.throws(
      () => decompress(3, Buffer.concat([frame, frame.subarray(0, size)])),
      /truncated/,
    );
});

void test("a zstd frame's window takes memory only as it fills", () => {
  const oneByteIn128MiB = Buffer.from('28b52ffd008809000061', 'hex');
  const before = process.resourceUsage().maxRSS;
  assert.equal(String(decompress(4, oneByteIn128MiB)), 'a');
  const grownKiB = process.resourceUsage().maxRSS - before;
  assert.ok(grownKiB < 64 << 10, `expected less than 64 MiB of growth, got ${grownKiB} KiB`);
});

void test('zstd data that decompresses to more than 128 MiB is an error', () => {
  const frame = codecFor('zstd').compress(Buffer.alloc(1 << 20));
  const frames = Buffer.concat(Array<Uint8Array>(129).fill(frame));
  assert.throws(() => decompress(4, frames), { code: 'ERR_BUFFER_TOO_LARGE' });
});

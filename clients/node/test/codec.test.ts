import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { test } from 'node:test';

import { decompress } from '../src/records/codec.js';

const folder = '../conformance/frames';

for (const file of readdirSync(folder).filter((name) => !name.endsWith('.md'))) {
  void test(`${file} of a reference library is read`, () => {
    const [, digest, codec] = file.split('.');
    const content = decompress(codec === 'lz4' ? 3 : 4, readFileSync(`${folder}/${file}`));
    assert.equal(hash('sha256', content).slice(0, 16), digest);
  });
}

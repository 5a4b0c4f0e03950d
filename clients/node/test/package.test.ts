// The README's programs and the shop run with the packed package, without its optional packages.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';

import { startBroker } from './broker.js';

void test('the package is installed and used', async (t) => {
  const { address, folder, stop } = await startBroker();
  t.after(stop);
  const run = (command: string, ...flags: string[]): string =>
    execFileSync(command, flags, { cwd: folder, encoding: 'utf8', timeout: 120_000 }).trim();
  const program = (source: string, at = address): string[] => {
    writeFileSync(`${folder}/program.mjs`, source.replace('localhost:9090', address));
    return run('node', 'program.mjs', at).split('\n');
  };
  writeFileSync(`${folder}/package.json`, '{}');
  const packed = run('npm', 'pack', '--silent', '--ignore-scripts', process.cwd());
  run('npm', 'install', '--omit=optional', '--prefer-offline', '--no-audit', `./${packed}`);

  assert.equal(run('node', '-p', 'typeof require("pulsemq").connect'), 'function');
  // Jest cannot require an ES module, and neither can Node with this flag.
  const required = 'typeof require("pulsemq").connect';
  assert.equal(run('node', '--no-experimental-require-module', '-p', required), 'function');
  // Where it can, require and import share their classes, so instanceof works across them.
  const same =
    'import("pulsemq").then((m) => console.log(m.PulseError === require("pulsemq").PulseError))';
  assert.equal(run('node', '-e', same), 'true');
  // The declarations are checked too: stripInternal can leave them with holes.
  copyFileSync('examples/shop.ts', `${folder}/shop.mts`);
  const strict = ['--noEmit', '--strict', '--module', 'nodenext', '--types', 'node'];
  const modules = `${process.cwd()}/node_modules`;
  const libraries = ['--skipDefaultLibCheck', '--typeRoots', `${modules}/@types`];
  run(`${modules}/.bin/tsc`, ...strict, ...libraries, 'shop.mts');

  // A CommonJS bundle has no import.meta.
  assert.throws(() => run('grep', '-rq', 'import.meta', 'node_modules/pulsemq/build'), {
    status: 1,
  });

  const blocks = readFileSync('README.md', 'utf8').match(/(?<=```js\n)[^]*?(?=```)/g) ?? [];
  assert.deepEqual(
    blocks.flatMap((block) => program(block)),
    [
      '0n two chairs',
      'sent to anna',
      'sent to anna in attempt 2',
      'booked 20 euros',
      'inserted /home',
      'counted /home',
      '/cart',
      'billed two chairs',
    ],
  );
  const empty = await startBroker(); // the shop creates some of the same topics
  t.after(empty.stop);
  assert.deepEqual(program(readFileSync('build/examples/shop.js', 'utf8'), empty.address), [
    'billed anna for two chairs',
    'billed bert for a table',
    'mailed anna in attempt 2',
    'replayed the email to bert',
    'mailed bert in attempt 1',
  ]);
});

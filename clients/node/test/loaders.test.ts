// The package in a sandbox, as Jest loads it, and without Node's module system, as in a bundle.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { resolve } from 'node:path';
import { test } from 'node:test';
import { compileFunction, createContext, runInNewContext } from 'node:vm';

import { startBroker } from './broker.js';
import { warning } from './warning.js';

/** Loads the package in a realm that has its own Error, Date and Uint8Array. */
function loadInSandbox(): typeof import('pulsemq') {
  const builtIn = runInNewContext('globalThis') as object;
  const added = Object.getOwnPropertyNames(globalThis).filter((name) => !(name in builtIn));
  const parsingContext = createContext(
    Object.fromEntries(added.map((name) => [name, Reflect.get(globalThis, name)])),
  );
  const modules = new Map<string, { exports: unknown }>();
  const load = (filename: string): unknown => {
    if (!modules.has(filename)) {
      const [module, outer] = [{ exports: {} }, createRequire(filename)];
      modules.set(filename, module);
      const require = (name: string): unknown =>
        name.startsWith('.') ? load(outer.resolve(name)) : outer(name);
      const source = readFileSync(filename, 'utf8');
      const run = compileFunction(source, ['module', 'exports', 'require'], {
        filename,
        parsingContext,
      });
      Reflect.apply(run, undefined, [module, module.exports, require]);
    }
    return modules.get(filename)?.exports;
  };
  return load(resolve('build/cjs/index.js')) as typeof import('pulsemq');
}

void test('errors, dates and buffers cross the boundary of a sandbox', async (t) => {
  const broker = await startBroker();
  let stopped: Promise<void> | undefined;
  const stop = (): Promise<void> => (stopped ??= broker.stop());
  t.after(stop);
  const client = await loadInSandbox().connect(broker.address);
  t.after(() => client.close(0));
  await client.admin.createTopic('t', { partitions: 1 });
  await client.producer().send('t', Buffer.from('v'));
  const consumer = await client.consumer('t', { start: new Date(0) });
  assert.equal((await consumer.poll()).length, 1);

  const failed = warning(/^RangeError: no template$/);
  const worker = client.queueConsumer('g', 't');
  const handling = worker.handle(function render() {
    throw new RangeError('no template');
  });
  assert.match((await failed).detail ?? '', /at render/);
  await worker.close();
  await handling;

  const [outage] = await Promise.all([warning(/^PulseError: UNREACHABLE.*retrying/), stop()]);
  assert.equal(outage.code, 'UNREACHABLE');
});

void test('a bundle finds the packages next to it, from any working directory', (t) => {
  const bundle = resolve('build/bundle.mjs');
  t.after(() => {
    rmSync(bundle);
  });
  writeFileSync(
    bundle,
    `const module = {};
    ${readFileSync('build/src/records/libraries.cjs', 'utf8')}
    for (const name of ['lz4-napi', '@node-rs/crc32']) module.exports(name);
    console.log(new Error('unchanged').stack);`,
  );
  const start = `import(${JSON.stringify(bundle)})`;
  assert.match(String(execFileSync('node', ['-e', start], { cwd: tmpdir() })), /^Error: unchanged/);
});

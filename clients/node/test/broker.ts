// A broker's process for the tests of one file.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';

const small = [
  'broker.shards=1',
  'broker.reactors=1',
  'broker.pin-threads=false',
  'kafka.port=off',
  'memory.limit=256MiB',
  'storage.journal-size=16MiB',
  'storage.journal-file-size=4MiB',
];

/** Starts PULSEMQ_BIN, or the broker built from this repository. folder is for the test's files. */
export async function startBroker(): Promise<{
  address: string;
  folder: string;
  stop: () => Promise<void>;
}> {
  const folder = mkdtempSync(join(tmpdir(), 'pulsemq-node'));
  const program = process.env.PULSEMQ_BIN ?? join(folder, 'pulsemq');
  if (!process.env.PULSEMQ_BIN) execFileSync('go', ['build', '-o', program, '../../cmd/pulsemq']);
  const flags = [`--data-dir=${folder}/data`, '--listen=127.0.0.1:0', '--admin=127.0.0.1:0'];
  // The broker takes PULSEMQ_ variables for settings.
  const broker = spawn(program, [...flags, ...small.map((s) => `--set=${s}`)], { env: {} });
  const exited = once(broker, 'exit');
  const address = await new Promise<string>((resolve, reject) => {
    let log = '';
    createInterface(broker.stderr)
      .on('line', (line) => {
        log += line;
        if (line.includes('"ready"')) resolve((JSON.parse(line) as { address: string }).address);
      })
      .on('close', () => {
        reject(new Error(`the broker ended before it was ready: ${log}`));
      });
  });
  const stop = async (): Promise<void> => {
    broker.kill('SIGKILL');
    await exited;
    rmSync(folder, { recursive: true });
  };
  return { address, folder, stop };
}

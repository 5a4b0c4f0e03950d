/** A throwaway broker for tests, available as `pulsemq/testing`. */

import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';

export interface BrokerOptions {
  /** The broker's binary. Default: $PULSEMQ_BIN, or `pulsemq` on the PATH. */
  program?: string;
  /** Broker settings, such as `{ 'memory.limit': '1GiB' }`. */
  settings?: Record<string, string>;
}

export interface TestBroker {
  /** The host:port to pass to `connect`. */
  address: string;
  /** Kills the broker and deletes its data. */
  stop: () => Promise<void>;
}

const small = {
  'broker.shards': '1',
  'broker.reactors': '1',
  'broker.pin-threads': 'false',
  'kafka.port': 'off',
  'memory.limit': '256MiB',
  'storage.journal-size': '16MiB',
  'storage.journal-file-size': '4MiB',
};
const startMs = 60_000;

/** Starts a broker on a free loopback port, with a temporary data directory. */
export async function startBroker(options: BrokerOptions = {}): Promise<TestBroker> {
  const { program = process.env.PULSEMQ_BIN ?? 'pulsemq', settings } = options;
  const directory = mkdtempSync(join(tmpdir(), 'pulsemq-'));
  const flags = [`--data-dir=${directory}`, '--listen=127.0.0.1:0', '--admin=127.0.0.1:0'];
  for (const pair of Object.entries({ ...small, ...settings }))
    flags.push(`--set=${pair.join('=')}`);
  // The broker would read PULSEMQ_ variables as settings.
  const broker = spawn(program, flags, { env: { PATH: process.env.PATH } });
  const closed = new Promise((resolve) => broker.once('close', resolve));
  const kill = (): boolean => broker.kill('SIGKILL');
  const stop = async (): Promise<void> => {
    process.off('exit', kill);
    kill();
    await closed;
    rmSync(directory, { recursive: true, force: true });
  };
  process.once('exit', kill);
  const timer = setTimeout(kill, startMs);
  let log = '';
  try {
    const address = await new Promise<string>((resolve, reject) => {
      broker.on('error', (e) => {
        reject(new Error(`${e.message}; put pulsemq on the PATH or set PULSEMQ_BIN`));
      });
      void closed.then(() => {
        reject(new Error(`the broker did not start: ${log}`));
      });
      createInterface(broker.stderr).on('line', (line) => {
        log = `${log}\n${line}`.slice(-2000);
        if (line.includes('"ready"')) resolve((JSON.parse(line) as { address: string }).address);
      });
    });
    return { address, stop };
  } catch (e) {
    await stop();
    throw e;
  } finally {
    clearTimeout(timer);
  }
}

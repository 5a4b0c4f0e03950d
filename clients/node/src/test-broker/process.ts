/** The processes of a test broker. */

import { type ChildProcess, spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { createInterface } from 'node:readline';
import { clearTimeout, setTimeout } from 'node:timers';

const small = {
  'broker.shards': '1',
  'broker.reactors': '1',
  'broker.pin-threads': 'false',
  'kafka.port': 'off',
  'memory.limit': '256MiB',
  'storage.journal-size': '16MiB',
  'storage.journal-file-size': '4MiB',
  'topics.queue-backoff': '0s',
};
export const startMs = 60_000;

interface Membership {
  address: string;
  settings: Record<string, string>;
}

/** Picks ports below the ephemeral range, where an outgoing connection can't take them. */
async function freeAddresses(count: number): Promise<string[]> {
  const addresses = new Set<string>();
  while (addresses.size < count) {
    const port = randomInt(10_000, 32_000);
    const server = createServer().listen(port, '127.0.0.1');
    try {
      await once(server, 'listening');
      await once(server.close(), 'close');
      addresses.add(`127.0.0.1:${port}`);
    } catch (e) {
      if ((e as NodeJS.ErrnoException).code !== 'EADDRINUSE') throw e;
    }
  }
  return [...addresses];
}

/** Returns each node's address and cluster settings. Only a single node can use port 0. */
export async function memberships(nodes: number): Promise<Membership[]> {
  if (nodes === 1) return [{ address: '127.0.0.1:0', settings: {} }];
  const addresses = await freeAddresses(2 * nodes);
  const seeds = addresses.splice(nodes);
  return addresses.map((address, index) => ({
    address,
    settings: {
      'broker.node-id': String(index + 1),
      'cluster.listen': String(seeds[index]),
      'cluster.seeds': seeds.join(','),
      'replication.factor': String(Math.min(3, nodes)),
    },
  }));
}

/** One node. It keeps its address and data across restarts. */
export class BrokerProcess {
  adminAddress = '';
  private child: ChildProcess | undefined;
  private closed: Promise<unknown> | undefined;

  constructor(
    private readonly program: string,
    private readonly directory: string,
    public address: string,
    private readonly settings: Record<string, string>,
  ) {}

  async start(): Promise<void> {
    const flags = [
      `--data-dir=${this.directory}`,
      `--listen=${this.address}`,
      '--admin=127.0.0.1:0',
    ];
    for (const pair of Object.entries({ ...small, ...this.settings }))
      flags.push(`--set=${pair.join('=')}`);
    // The broker would read PULSEMQ_ variables as settings.
    const child = spawn(this.program, flags, { env: { PATH: process.env.PATH } });
    this.child = child;
    this.closed = new Promise((resolve) => child.once('close', resolve));
    const timer = setTimeout(() => void this.kill(), startMs);
    let log = '';
    try {
      const ready = await new Promise<string>((resolve, reject) => {
        child.on('error', (e) => {
          reject(new Error(`${e.message}; set PULSEMQ_BIN to the path of the pulsemq binary`));
        });
        child.on('close', () => {
          reject(new Error(`the broker did not start: ${log}`));
        });
        createInterface(child.stderr).on('line', (line) => {
          log = `${log}\n${line}`.slice(-2000);
          if (line.includes('"ready"')) resolve(line);
        });
      });
      const { address, admin } = JSON.parse(ready) as { address: string; admin: string };
      this.address = address;
      this.adminAddress = admin;
    } finally {
      clearTimeout(timer);
    }
  }

  async kill(): Promise<void> {
    this.child?.kill('SIGKILL');
    await this.closed;
  }
}

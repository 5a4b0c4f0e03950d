// A broker for the tests of one file.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import { type BrokerOptions, startBroker as start, type StartedBroker } from 'pulsemq/testing';

/** Starts PULSEMQ_BIN, or the broker built from this repository. folder is for the test's files. */
export async function startBroker(
  settings: Record<string, string> = {},
  options: BrokerOptions = {},
): Promise<StartedBroker & { folder: string }> {
  const folder = mkdtempSync(join(tmpdir(), 'pulsemq-node'));
  const program = process.env.PULSEMQ_BIN ?? join(folder, 'pulsemq');
  if (!process.env.PULSEMQ_BIN) execFileSync('go', ['build', '-o', program, '../../cmd/pulsemq']);
  const broker = await start({ ...options, program, settings });
  const stop = async (): Promise<void> => {
    await broker.stop();
    rmSync(folder, { recursive: true });
  };
  return { ...broker, folder, stop };
}

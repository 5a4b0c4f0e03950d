// A broker for the tests of one file.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import { startBroker as start, type TestBroker } from 'pulsemq/testing';

/** Starts PULSEMQ_BIN, or the broker built from this repository. folder is for the test's files. */
export async function startBroker(
  settings: Record<string, string> = {},
): Promise<TestBroker & { folder: string }> {
  const folder = mkdtempSync(join(tmpdir(), 'pulsemq-node'));
  const program = process.env.PULSEMQ_BIN ?? join(folder, 'pulsemq');
  if (!process.env.PULSEMQ_BIN) execFileSync('go', ['build', '-o', program, '../../cmd/pulsemq']);
  const broker = await start({ program, settings });
  const stop = async (): Promise<void> => {
    await broker.stop();
    rmSync(folder, { recursive: true });
  };
  return { address: broker.address, folder, stop };
}

/** Finds the test broker's binary. */

import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { delimiter, dirname, join } from 'node:path';

import location from './location.cjs';

const brokerPackage = 'pulsemq-test-broker';

function manifest(name: string, from: string): string | undefined {
  try {
    return createRequire(from).resolve(`${name}/package.json`);
  } catch {
    return undefined;
  }
}

/** Returns $PULSEMQ_BIN, the binary of pulsemq-test-broker, or pulsemq on the PATH. */
export function findProgram(
  host: Pick<NodeJS.Process, 'env' | 'platform' | 'arch' | 'cwd'> = process,
): string {
  if (host.env.PULSEMQ_BIN) return host.env.PULSEMQ_BIN;
  const target = `${host.platform}-${host.arch}`;
  // With pnpm or Yarn, only the project may be able to see its own dependencies.
  const installed =
    manifest(brokerPackage, join(host.cwd(), 'package.json')) ?? manifest(brokerPackage, location);
  const packaged = installed && manifest(`${brokerPackage}-${target}`, installed);
  if (packaged) return join(dirname(packaged), 'pulsemq');
  if (host.env.PATH?.split(delimiter).some((path) => existsSync(join(path, 'pulsemq'))))
    return 'pulsemq';

  let advice = `run npm install --save-dev ${brokerPackage}`;
  if (installed) advice = `reinstall ${brokerPackage} on this machine, with --include=optional`;
  if (!/^(linux|darwin)-(x64|arm64)$/.test(target))
    advice = 'run the tests on Linux or macOS, on x86-64 or arm64 (on Windows, use WSL)';
  throw new Error(
    `no broker binary for ${target}: ${advice}. You can also set PULSEMQ_BIN, or put pulsemq on PATH.`,
  );
}

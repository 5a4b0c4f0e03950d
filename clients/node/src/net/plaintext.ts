/** Keeps bearer tokens off the network, because anyone who reads one can use it. */

import { BlockList, isIPv6 } from 'node:net';

import { PulseError } from '../errors.js';
import type { ConnectOptions } from '../options.js';
import { type Address, show } from './address.js';

const loopback = new BlockList();
loopback.addSubnet('127.0.0.0', 8);
loopback.addAddress('::1', 'ipv6');

const isLoopback = (host: string): boolean =>
  host.toLowerCase() === 'localhost' || loopback.check(host, isIPv6(host) ? 'ipv6' : 'ipv4');

/** Throws if a connection to the address would send a token unencrypted to another host. */
export function rejectPlaintextToken(options: ConnectOptions, address: Address): void {
  const { token, tls, allowPlaintextToken } = options;
  if (!token || tls || allowPlaintextToken === true || isLoopback(address.host)) return;
  throw new PulseError(
    'PLAINTEXT_TOKEN',
    `the token would be sent unencrypted to ${show(address)}; use mqs://, or set allowPlaintextToken to true`,
  );
}

/** The list of brokers that a program names. */

import { isIPv6 } from 'node:net';

export interface Address {
  host: string;
  port: number;
}

export const show = ({ host, port }: Address): string =>
  `${isIPv6(host) ? `[${host}]` : host}:${port}`;

export function parseAddress(text: string): Address | undefined {
  const pattern = /^(?:\[(.+)\]|([^\s/@?#[\]:]+))(?::(\d+))?$/;
  const [, v6, name, digits] = pattern.exec(isIPv6(text) ? `[${text}]` : text) ?? [];
  const host = v6 && isIPv6(v6) ? v6 : name;
  const port = Number(digits ?? 9090);
  return host && port > 0 && port < 65536 ? { host, port } : undefined;
}

/** Reads mq://host:port,host:port, the same with mqs://, or the list alone. */
export function parseBrokers(text: string): { scheme: string | undefined; seeds: Address[] } {
  // This error does not repeat the text, which may hold a secret.
  if (text.includes('@'))
    throw new TypeError('a broker list cannot contain a user name; use the credentials option');
  const [, scheme, list = text] = /^(mqs?):\/\/(.*?)\/?$/i.exec(text) ?? [];
  const seeds = list.split(',').map((part) => {
    const address = parseAddress(part.trim());
    if (address) return address;
    throw new TypeError(
      `invalid broker list "${text}"; use mq://host:port,[::1]:9090, or mqs:// for TLS`,
    );
  });
  return { scheme: scheme?.toLowerCase(), seeds };
}

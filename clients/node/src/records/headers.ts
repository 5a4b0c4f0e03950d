/** The headers that are sent: "Reserved headers" in docs/protocol/behaviour.md. */

import { attributeNames } from './attributes.js';
import type { Header, SendOptions } from './record.js';

const leftOut = new Set([
  'mq-topic',
  'mq-partition',
  'mq-offset',
  'mq-timestamp',
  'mq-group',
  'mq-attempts',
  'mq-reason',
  'mq-schedule',
  ...attributeNames,
]);

/** Gives the application's own headers. */
export function ownHeaders({ headers }: SendOptions): Header[] {
  if (!headers) return [];
  return (Array.isArray(headers) ? headers : Object.entries(headers)).filter(([name]) => {
    if (!name.startsWith('mq-')) return true;
    if (leftOut.has(name)) return false;
    throw new RangeError(`header "${name}": the prefix mq- is reserved; choose another name`);
  });
}

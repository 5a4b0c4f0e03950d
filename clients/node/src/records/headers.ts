/** The headers that are sent: "Reserved headers" in docs/protocol/behaviour.md. */

import type { Attributes, ConsumerRecord, Header, SendOptions } from './record.js';

const leftOut = new Set([
  'mq-topic',
  'mq-partition',
  'mq-offset',
  'mq-timestamp',
  'mq-group',
  'mq-attempts',
  'mq-reason',
  'mq-hops',
  'mq-schedule',
  'mq-expires-at',
  'mq-priority',
]);

/** The options that set each attribute header. */
const optionsFor: Record<string, (keyof Attributes)[] | undefined> = {
  'mq-expires-at': ['ttl', 'expiresAt'],
  'mq-priority': ['priority'],
};
const warned = new Set<string>();

export const listHeaders = ({ headers = [] }: SendOptions): Header[] =>
  Array.isArray(headers) ? headers : Object.entries(headers);

/** Returns the application's own headers. */
export function ownHeaders(options: SendOptions): Header[] {
  if (!options.headers) return [];
  return listHeaders(options).filter(([name]) => {
    if (!name.startsWith('mq-')) return true;
    if (name === 'mq-delay' || name === 'mq-deliver-at')
      throw new RangeError(`header "${name}" is reserved; use the option delay or deliverAt`);
    if (name === 'mq-id')
      throw new RangeError('header "mq-id" is reserved; remove it, and use the option id');
    if (!leftOut.has(name))
      throw new RangeError(`header "${name}": the prefix mq- is reserved; choose another name`);
    const instead = optionsFor[name];
    if (instead?.every((option) => !options[option]) && !warned.has(name)) {
      warned.add(name);
      process.emitWarning(
        `the reserved header "${name}" is not sent; use the option ${instead.join(' or ')}`,
        { code: 'PULSEMQ_RESERVED_HEADER' },
      );
    }
    return false;
  });
}

/** Returns the value of a record's last header with the given name. */
export const headerOf = (record: ConsumerRecord, name: string): Buffer | null =>
  record.headers.findLast(([key]) => key === name)?.[1] ?? null;

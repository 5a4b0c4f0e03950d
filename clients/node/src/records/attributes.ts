/** Ids, times and priorities: "Attributes of messages" in docs/protocol/behaviour.md. */

import { inspect, types } from 'node:util';

import type { Attributes, Header } from './record.js';

export const attributeNames = new Set([
  'mq-id',
  'mq-deliver-at',
  'mq-delay',
  'mq-expires-at',
  'mq-priority',
]);
export const schedulePrefix = '__pulsemq.scheduled.';

const idBytesMax = 255;
const priorityMax = 3;
const msMax = 9e12;

export const isScheduled = (a: Attributes): boolean => Boolean(a.deliverAt ?? a.delay);

/** Rounds up, so that nothing comes early. */
function whole(name: string, value = 0, most = msMax): number {
  if (value >= 0 && value <= most) return Math.ceil(value);
  throw new RangeError(`${name} is ${value}; it must be between 0 and ${most}`);
}

function time(name: string, at?: Partial<Date>): number {
  if (!at) return 0;
  if (typeof at.getTime === 'function') return whole(name, Math.max(at.getTime(), 1));
  throw new TypeError(`${name} is ${inspect(at)}; it must be a Date`);
}

/** Rejects an ID of the wrong type. Plain JavaScript may also pass bytes. */
export function checkId(id: unknown): void {
  if (typeof id === 'string' || types.isUint8Array(id)) return;
  throw new TypeError(`id is ${inspect(id)}; it must be a string`);
}

export function addAttributes(headers: Header[], a: Attributes): Header[] {
  const at = time('deliverAt', a.deliverAt);
  const delay = whole('delay', a.delay);
  const end = time('expiresAt', a.expiresAt);
  const ttl = whole('ttl', a.ttl);
  const priority = whole('priority', a.priority, priorityMax);
  if ((at && delay) || (end && ttl))
    throw new TypeError('cannot combine deliverAt with delay, or expiresAt with ttl');
  if (a.id) {
    checkId(a.id);
    whole('the size of id', Buffer.byteLength(a.id), idBytesMax);
    headers.push(['mq-id', a.id]);
  }
  if (at) headers.push(['mq-deliver-at', String(at)]);
  if (delay) headers.push(['mq-delay', String(delay)]);
  if (end || ttl) headers.push(['mq-expires-at', String(end || (at || Date.now() + delay) + ttl)]);
  if (priority) headers.push(['mq-priority', String(priority)]);
  return headers;
}

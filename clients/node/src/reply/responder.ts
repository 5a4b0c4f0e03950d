/** The responding side of "Request and reply" in docs/protocol/behaviour.md. */

import { PulseError } from '../errors.js';
import type { Producer } from '../produce/producer.js';
import type { QueueMessage } from '../queue/message.js';
import { headerOf } from '../records/headers.js';
import type { ConsumerRecord, Data, Header, SendOptions } from '../records/record.js';
import { isError, messageOf } from '../thrown.js';

/** Computes the reply to a request. An error that it throws is sent to the requester as text. */
export type Respond = (request: ConsumerRecord) => Data | Promise<Data>;

const errorCharactersMax = 1024;

const hasCode = (e: unknown, ...codes: string[]): e is PulseError =>
  e instanceof PulseError && codes.includes(e.code);

/** @internal Replies to one request. It throws only if another attempt could succeed. */
export async function reply(
  producer: Producer,
  request: QueueMessage,
  respond: Respond,
  allowed: string[],
): Promise<void> {
  const { record } = request;
  const topic = headerOf(record, 'reply-to')?.toString() ?? '';
  const partition = headerOf(record, 'reply-partition')?.toString();
  const expiresAt = Number(headerOf(record, 'mq-expires-at')?.toString());
  // Without this check, a requester could write to any topic that the responder can.
  if (!allowed.includes(topic))
    return request.reject(`header reply-to is "${topic}"; it must be one of ${allowed.join(', ')}`);
  if (partition !== undefined && !/^\d{1,10}$/.test(partition))
    return request.reject(`header reply-partition is "${partition}"; it must be a number`);
  const expired = (): boolean => expiresAt <= Date.now();
  if (expired()) return;

  const send = async (value: Data, failure?: unknown[]): Promise<void> => {
    const headers: Header[] = [['correlation-id', headerOf(record, 'correlation-id')]];
    if (failure) headers.push(['reply-error', failure.join(': ').slice(0, errorCharactersMax)]);
    const options: SendOptions = { headers };
    if (partition !== undefined) options.partition = Number(partition);
    if (expiresAt) options.expiresAt = new Date(expiresAt);
    try {
      if (!expired()) await producer.send(topic, value, options);
    } catch (e) {
      if (!failure && ((isError(e) && e.name === 'TypeError') || hasCode(e, 'BATCH_TOO_LARGE')))
        await send(null, ['the reply cannot be sent', e]);
      else if (hasCode(e, 'BATCH_TOO_LARGE', 'INVALID_PARTITION')) await request.reject(e.message);
      else if (!expired()) throw e;
    }
  };
  let value: Data;
  try {
    value = await respond(record);
  } catch (e) {
    return send(null, [messageOf(e)]);
  }
  return send(value);
}

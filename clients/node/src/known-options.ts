/** Rejects unknown or misplaced options, which plain JavaScript would otherwise ignore silently. */

import type { AlterOptions, CreateQueueOptions, TopicOptions } from './admin.js';
import type {
  Abortable,
  ConnectOptions,
  ConsumerOptions,
  GroupOptions,
  ProducerOptions,
  QueueOptions,
  RequestOptions,
  TransactionOptions,
} from './options.js';
import type { SendOptions } from './records/record.js';
import type { ScheduleOptions } from './scheduler.js';

/** Returns a check that throws a TypeError for an unknown name. */
function checker<Options extends object>(
  call: string,
  known: Record<keyof Options, 1>,
): (options: Options) => void {
  const names = Object.keys(known);
  const allowed = new Set(names);
  return (options) => {
    for (const name in options) {
      if (allowed.has(name)) continue;
      // An instance's methods are not options, so an AbortController can be passed for its signal.
      if (typeof options[name] === 'function' && !Object.hasOwn(options, name)) continue;
      const advice =
        name === 'onError' ? 'pass it to connect instead' : `its options are ${names.join(', ')}`;
      throw new TypeError(`${call} has no option "${name}"; ${advice}`);
    }
  };
}

/** Rejects a topic in the place of the options, because its messages would never be read or sent. */
export function rejectExtraTopic(options: unknown, advice: string): void {
  if (typeof options !== 'string' && !Array.isArray(options)) return;
  const given = typeof options === 'string' ? `"${options}"` : 'an array';
  throw new TypeError(`options is ${given}; it must be an object, so ${advice}`);
}

/** Rejects a handler whose call would return without running its body. */
export function rejectGenerator(handler: unknown): void {
  // Unlike util.types.isGeneratorFunction, the tag also identifies a bound function.
  if (!Object.prototype.toString.call(handler).endsWith('GeneratorFunction]')) return;
  throw new TypeError(
    'the handler is a generator function, so its body would never run; pass an ordinary or async function',
  );
}

/** Rejects the result of a handler that wraps a generator function, whose body has not run. */
export function rejectGenerated(result: unknown): void {
  if (typeof result !== 'object' || !Object.prototype.toString.call(result).endsWith('Generator]'))
    return;
  throw new TypeError(
    'the handler returned a generator, whose body has not run; do the work in an ordinary or async function',
  );
}

const reading = {
  start: 1,
  reset: 1,
  mode: 1,
  skipDamaged: 1,
  fetchBytes: 1,
  bufferBytes: 1,
} as const;
const topic = { partitions: 1, config: 1 } as const;
const member = { pattern: 1, instance: 1, sessionTimeout: 1 } as const;

export const checkOptions = {
  connect: checker<ConnectOptions>('connect', {
    name: 1,
    timeout: 1,
    connectTimeout: 1,
    requestTimeout: 1,
    keepalive: 1,
    metadataAge: 1,
    tls: 1,
    credentials: 1,
    token: 1,
    allowPlaintextToken: 1,
    interceptors: 1,
    onError: 1,
    signal: 1,
  }),
  producer: checker<ProducerOptions>('producer', {
    compression: 1,
    linger: 1,
    batchBytes: 1,
    batchRecords: 1,
    bufferBytes: 1,
    whenFull: 1,
    deliveryTimeout: 1,
  }),
  send: checker<SendOptions>('send', {
    key: 1,
    headers: 1,
    partition: 1,
    timestamp: 1,
    id: 1,
    deliverAt: 1,
    delay: 1,
    expiresAt: 1,
    ttl: 1,
    priority: 1,
    signal: 1,
  }),
  request: checker<RequestOptions>('request', {
    key: 1,
    headers: 1,
    priority: 1,
    signal: 1,
    timeout: 1,
  }),
  transact: checker<TransactionOptions>('transact', { timeout: 1, signal: 1 }),
  createTopic: checker<TopicOptions & { replicas?: number }>('createTopic', {
    ...topic,
    replicas: 1,
  }),
  alterTopic: checker<TopicOptions & AlterOptions>('alterTopic', { ...topic, allowDataLoss: 1 }),
  alterQueue: checker<AlterOptions>('alterQueue', { allowDataLoss: 1 }),
  createQueue: checker<CreateQueueOptions>('createQueue', {
    ...topic,
    replicas: 1,
    group: 1,
    update: 1,
  }),
  consumer: checker<ConsumerOptions>('consumer', reading),
  groupConsumer: checker<GroupOptions>('groupConsumer', {
    ...reading,
    ...member,
    rebalanceTimeout: 1,
    concurrency: 1,
    pollInterval: 1,
    commitInterval: 1,
    commitStart: 1,
    onAssigned: 1,
    onRevoked: 1,
    onLost: 1,
  }),
  queueConsumer: checker<QueueOptions>('queueConsumer', {
    ...member,
    start: 1,
    concurrency: 1,
    prefetch: 1,
    ackTimeout: 1,
    handleTimeout: 1,
  }),
  handle: checker<Abortable>('handle', { signal: 1 }),
  handleBatches: checker<Abortable & { batchSize?: number }>('handleBatches', {
    signal: 1,
    batchSize: 1,
  }),
  records: checker<Abortable>('records', { signal: 1 }),
  poll: checker<Abortable & { most?: number }>('poll', { signal: 1, most: 1 }),
  pollJob: checker<Abortable>("a worker's poll", { signal: 1 }),
  messages: checker<Abortable & { autoAck?: boolean }>('messages', { signal: 1, autoAck: 1 }),
  writeTo: checker<Abortable>('writeTo', { signal: 1 }),
  flush: checker<Abortable>('flush', { signal: 1 }),
  seekGroup: checker<{ force?: boolean }>('seekGroup', { force: 1 }),
  replayDeadLetter: checker<{ again?: boolean }>('replayDeadLetter', { again: 1 }),
  setSchedule: checker<ScheduleOptions>('setSchedule', {
    key: 1,
    headers: 1,
    partition: 1,
    priority: 1,
    timeZone: 1,
    catchUp: 1,
  }),
  json: checker<{ asStrings?: readonly string[]; bigints?: boolean }>('json', {
    asStrings: 1,
    bigints: 1,
  }),
};

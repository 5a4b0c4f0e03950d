/** Catches unknown options, which plain JavaScript would otherwise ignore silently. */

import { isMisspelling } from './misspelling.js';
import type { CreateQueueOptions, TopicOptions } from './admin.js';
import type {
  ConnectOptions,
  ConsumerOptions,
  GroupOptions,
  ProducerOptions,
  QueueOptions,
  RequestOptions,
} from './options.js';
import type { SendOptions } from './records/record.js';

/** A consumed message is a valid set of send options, which forwards it. */
const isConsumed = (options: object): boolean =>
  'offset' in options && typeof options.offset === 'bigint';

/**
 * Returns a check that throws if every unknown name is a misspelled option. An object with any other
 * unknown name may be a larger one, such as the application's configuration, so the check only
 * warns once about each name.
 */
function checker<Options extends object>(
  call: string,
  known: Record<keyof Options, 1>,
): (options: Options) => void {
  const names = Object.keys(known);
  const accepted = new Set(names);
  const warned = new Set<string>();
  const unrelated = new Set<string>(); // the unknown names that resemble no option

  function meant(name: string, options: Options): string | undefined {
    if (unrelated.has(name)) return undefined;
    const option = names.find((each) => isMisspelling(name, each));
    if (!option) unrelated.add(name);
    return option && !(option in options) ? option : undefined;
  }

  return (options) => {
    let unknown: string[] | undefined;
    for (const name in options) if (!accepted.has(name)) (unknown ??= []).push(name);
    if (!unknown || isConsumed(options)) return;
    if (unknown.every((name) => meant(name, options))) {
      const advice = unknown.map(
        (name) => `"${name}" (did you mean ${meant(name, options) ?? ''}?)`,
      );
      throw new TypeError(`${call} has no option ${advice.join(' or ')}`);
    }
    for (const name of unknown.filter((each) => !warned.has(each))) {
      warned.add(name);
      process.emitWarning(
        `${call} ignores the unknown option "${name}"; its options are ${names.join(', ')}`,
        { code: 'PULSEMQ_UNKNOWN_OPTION' },
      );
    }
  };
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
  createTopic: checker<Omit<CreateQueueOptions, 'group'>>('createTopic', { ...topic, replicas: 1 }),
  alterTopic: checker<TopicOptions>('alterTopic', topic),
  createQueue: checker<CreateQueueOptions>('createQueue', { ...topic, replicas: 1, group: 1 }),
  consumer: checker<ConsumerOptions>('consumer', reading),
  groupConsumer: checker<GroupOptions>('groupConsumer', {
    ...reading,
    ...member,
    rebalanceTimeout: 1,
    pollInterval: 1,
    commitInterval: 1,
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
};

/** Connecting to a cluster. */

import { Admin } from './admin.js';
import { Consumer } from './consume/consumer.js';
import { GroupConsumer } from './consume/group.js';
import { withDefaults } from './defaults.js';
import { PulseError } from './errors.js';
import { checkOptions, rejectExtraTopic } from './known-options.js';
import { parseBrokers } from './net/address.js';
import { Cluster } from './net/cluster.js';
import { tokenFailure, tokenTimeout } from './net/login.js';
import { rejectPlaintextToken } from './net/plaintext.js';
import type {
  ConnectOptions,
  ConsumerOptions,
  GroupOptions,
  ProducerOptions,
  QueueOptions,
  TransactionOptions,
  TypedProducerOptions,
} from './options.js';
import { Producer } from './produce/producer.js';
import { TypedProducer } from './produce/typed.js';
import { QueueConsumer } from './queue/consumer.js';
import { Requester } from './reply/requester.js';
import { json } from './serializer.js';
import { textOf, warn, withTrace } from './thrown.js';
import { Names } from './transaction/names.js';
import { Transaction } from './transaction/transaction.js';
import { retry } from './waiting.js';

type Topics = string | string[];

const useOneArray = "pass several topics as one array, such as ['a', 'b']";

/** Creates producers and consumers that share its connections. One per process is enough. */
export class Client {
  readonly admin: Admin;
  private readonly names: Names;

  /** @internal */
  constructor(private readonly cluster: Cluster) {
    this.names = new Names(cluster);
    this.admin = new Admin(cluster, this.names);
  }

  /** Creates a producer that sends objects to one topic, as JSON by default. */
  producer<T = unknown>(topic: string, options?: TypedProducerOptions<T>): TypedProducer<T>;
  /** Creates a producer that sends bytes or strings to any topic. */
  producer(options?: ProducerOptions): Producer;
  producer<T>(
    first: string | ProducerOptions = {},
    second: TypedProducerOptions<T> = {},
  ): Producer | TypedProducer<T> {
    const given = typeof first === 'string' ? second : first;
    rejectExtraTopic(given, 'create one producer for each topic');
    const { serializer = json<T>(), ...options } = second;
    if (typeof first === 'string')
      return new TypedProducer(this.producer(options), first, serializer);
    checkOptions.producer(first);
    return new Producer(this.cluster, first);
  }

  /** Creates a requester. Any number of requesters can share a reply topic. */
  requester(replyTopic: string): Promise<Requester> {
    return Requester.open(this.cluster, replyTopic);
  }

  /** Creates a consumer that reads all partitions of the topics and commits no offsets. */
  async consumer(topics: Topics, options: ConsumerOptions = {}): Promise<Consumer> {
    rejectExtraTopic(options, useOneArray);
    checkOptions.consumer(options);
    return Consumer.open(this.cluster, [topics].flat(), options);
  }

  /** Creates a member of a consumer group. The members divide the partitions among them. */
  groupConsumer(group: string, topics: Topics, options: GroupOptions = {}): GroupConsumer {
    rejectExtraTopic(options, useOneArray);
    checkOptions.groupConsumer(options);
    return new GroupConsumer(this.cluster, group, [topics].flat(), options);
  }

  /** Creates a worker in a queue group. Each job goes to one of the group's workers. */
  queueConsumer(group: string, topics: Topics, options: QueueOptions = {}): QueueConsumer {
    rejectExtraTopic(options, useOneArray);
    checkOptions.queueConsumer(options);
    return new QueueConsumer(this.cluster, group, [topics].flat(), options);
  }

  /**
   * Runs a function once, and atomically commits the messages that it sends and the jobs and
   * records that it acknowledges. Resolves to the function's result once the commit is durable.
   *
   * If the function throws, the transaction aborts and the exception is rethrown. Any other abort
   * throws TRANSACTION_ABORTED with the reason as its `cause`. OUTCOME_UNKNOWN means that the
   * transaction may have committed, for example because the signal aborted during the commit.
   *
   * Call `send` for every message before the function's promise resolves. With
   * `items.forEach(async ...)`, the transaction can commit without those messages.
   */
  transact<T>(
    work: (tx: Transaction) => T | Promise<T>,
    options: TransactionOptions = {},
  ): Promise<T> {
    return new Transaction(this.cluster, this.names).run(work, options);
  }

  /**
   * Closes all producers, consumers and connections. Producers get `timeout` milliseconds to flush.
   * Consumers are closed immediately, and open transactions abort. Once everything is closed, it
   * throws a SendsFailedError if sends have failed and you haven't received their errors.
   */
  async close(timeout = 30_000): Promise<void> {
    const deadline = performance.now() + timeout;
    const { users } = this.cluster;
    // Consumers close first, because their handlers and callbacks may still send.
    const consumers = [...users].filter((user) => !(user instanceof Producer));
    await Promise.all(consumers.map((consumer) => consumer.close(0)));
    this.cluster.producersClosed = true;
    const left = deadline - performance.now();
    await Promise.all(
      [...users].map((user) => (user instanceof Producer ? user.stop(left) : user.close(left))),
    );
    this.cluster.dialer.close();
    this.names.close();
    await this.cluster.unreported.report();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/**
 * Connects to a cluster at mq://host:port,host:port, or mqs://host:port for TLS. One broker is
 * enough, because the client discovers the others.
 *
 * Rejects with UNREACHABLE if no broker responds in time, and with UNAUTHENTICATED immediately if
 * authentication fails.
 */
export async function connect(brokers: string, options: ConnectOptions = {}): Promise<Client> {
  checkOptions.connect(options);
  const { scheme, seeds } = parseBrokers(brokers);
  const settings = withDefaults(options, {
    name: 'pulsemq-node',
    timeout: 10_000,
    connectTimeout: 5000,
    requestTimeout: 30_000,
    keepalive: 0, // unless it is set, Keepalive chooses it
    metadataAge: 60_000,
    interceptors: [],
    onError: (error: Error) => {
      warn(error instanceof PulseError ? error : withTrace(error));
    },
  });
  const { onError } = settings;
  settings.onError = (error) => {
    try {
      onError(error);
    } catch (e) {
      process.emitWarning(`onError threw ${textOf(e)}`); // it must not stop the work that called it
    }
  };
  if (settings.credentials && settings.token)
    throw new TypeError('credentials and token cannot be combined; pass one of them');
  if (settings.tls && scheme === 'mq')
    throw new TypeError(`tls is set, but "${brokers}" is not a TLS address; use mqs://`);
  if (scheme === 'mqs') settings.tls ??= {};
  for (const seed of seeds) rejectPlaintextToken(settings, seed);
  const cluster = new Cluster(seeds, settings);
  try {
    await retry(() => cluster.metadata({}), settings.timeout, settings.signal);
  } catch (e) {
    // If the timeout comes during the first attempt, the error has no cause yet.
    const timedOut = e instanceof PulseError && e.code === 'UNREACHABLE';
    const blameToken =
      timedOut && cluster.dialer.awaitingToken && !e.message.includes(tokenFailure);
    cluster.dialer.close();
    throw blameToken ? new PulseError('UNREACHABLE', tokenTimeout(settings.timeout)) : e;
  }
  cluster.watches.start();
  return new Client(cluster);
}

/** The way into a cluster. */

import { Admin } from './admin.js';
import { Consumer } from './consume/consumer.js';
import { GroupConsumer } from './consume/group.js';
import { withDefaults } from './defaults.js';
import { parseBrokers } from './net/address.js';
import { Cluster } from './net/cluster.js';
import { watchLeaders } from './net/failover.js';
import type {
  ConnectOptions,
  ConsumerOptions,
  GroupOptions,
  ProducerOptions,
  QueueOptions,
} from './options.js';
import { Producer } from './produce/producer.js';
import { QueueConsumer } from './queue/consumer.js';
import { retry } from './waiting.js';

type Topics = string | string[];

/** Knows a cluster, and makes producers and consumers. One per process is enough. */
export class Client {
  readonly admin: Admin;

  /** @internal */
  constructor(private readonly cluster: Cluster) {
    this.admin = new Admin(cluster);
  }

  producer(options: ProducerOptions = {}): Producer {
    return new Producer(this.cluster, options);
  }

  /** Makes a consumer of all partitions of some topics, and finds where each begins. */
  consumer(topics: Topics, options: ConsumerOptions = {}): Promise<Consumer> {
    return Consumer.open(this.cluster, [topics].flat(), options);
  }

  /** Makes a member of a group, which shares the partitions of some topics. */
  groupConsumer(group: string, topics: Topics, options: GroupOptions = {}): GroupConsumer {
    return new GroupConsumer(this.cluster, group, [topics].flat(), options);
  }

  /** Makes a member of a queue group, which shares the messages of some topics. */
  queueConsumer(group: string, topics: Topics, options: QueueOptions = {}): QueueConsumer {
    return new QueueConsumer(this.cluster, group, [topics].flat(), options);
  }

  /** Closes producers within a time, consumers at once, and then all connections. */
  async close(timeout = 30_000): Promise<void> {
    const users = [...this.cluster.users];
    await Promise.all(users.map((user) => user.close(user instanceof Producer ? timeout : 0)));
    this.cluster.dialer.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/**
 * Connects to a cluster, named as mq://host:port,host:port, or mqs:// for TLS; one broker of it is
 * enough. It throws UNREACHABLE with the reason when none has answered in time, and UNAUTHENTICATED
 * at once.
 */
export async function connect(brokers: string, options: ConnectOptions = {}): Promise<Client> {
  const { scheme, seeds } = parseBrokers(brokers);
  const settings = withDefaults(options, {
    name: 'pulsemq-node',
    timeout: 10_000,
    connectTimeout: 5000,
    requestTimeout: 30_000,
    keepalive: 3000,
    metadataAge: 60_000,
    interceptors: [],
    onError: (error: Error) => {
      process.emitWarning(error);
    },
  });
  if (settings.credentials && settings.token)
    throw new TypeError('both credentials and a token are given: a login takes one of them');
  if (settings.tls && scheme === 'mq')
    throw new TypeError(`tls is given, and "${brokers}" asks for none: write mqs://`);
  if (scheme === 'mqs') settings.tls ??= {};
  const cluster = new Cluster(seeds, settings);
  try {
    await retry(() => cluster.metadata({}), settings.timeout, settings.signal);
  } catch (e) {
    cluster.dialer.close();
    throw e;
  }
  void watchLeaders(cluster);
  return new Client(cluster);
}

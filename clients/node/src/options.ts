/** Options for connect, producers and consumers. Durations are in milliseconds. */

import type { ConnectionOptions } from 'node:tls';

import type { PulseError } from './errors.js';
import type {
  ConsumerRecord,
  Header,
  Result,
  SendOptions,
  TopicPartition,
} from './records/record.js';
import type { Serializer } from './serializer.js';

export type Start = 'earliest' | 'latest' | Date;
export type Compression = 'none' | 'gzip' | 'snappy' | 'lz4' | 'zstd';
export type PartitionCallback = (partitions: TopicPartition[]) => unknown;

export interface Abortable {
  signal?: AbortSignal | undefined;
}

/** Hooks for tracing and metrics. They run in the async context of the sender or receiver. */
export interface Interceptor {
  /**
   * Observes a message before it is sent. It may add headers, such as traceparent, and return a
   * callback for the result.
   */
  onSend?(topic: string, headers: Header[]): ((result: Result | PulseError) => void) | undefined;
  /** Observes a message just before the application receives it. */
  onReceive?(record: ConsumerRecord, group: string | undefined): void;
  /** Surrounds the handler of a job or message. It must await `next`. If it throws, that fails. */
  onProcess?(record: ConsumerRecord, group: string, next: () => Promise<void>): Promise<void>;
}

export interface ConnectOptions extends Abortable {
  /** The client name that brokers show to operators. */
  name?: string;
  /** How long `connect` keeps trying. Default: 10 s. */
  timeout?: number;
  /** The limit for one connection attempt, including TLS and authentication. Default: 5 s. */
  connectTimeout?: number;
  /**
   * How long to wait for a response before closing the connection. The timeout restarts while a
   * slow upload or download is making progress. Default: 30 s.
   */
  requestTimeout?: number;
  /**
   * How long a connection may be silent before the client pings the broker. Default: 3 s. A short
   * delivery or session timeout lowers it to as little as 1 s, except on connections for consuming.
   */
  keepalive?: number;
  /** How long topic metadata is cached. Default: 1 min. */
  metadataAge?: number;
  /** node:tls options for mqs://: `ca` for trusted CAs, `cert` and `key` to authenticate. */
  tls?: ConnectionOptions;
  /**
   * A user name and password (`secret`) for SCRAM-SHA-256. If a password or a token string has been
   * invalid for 30 seconds, as after a rotation, consumers and workers end with an UNAUTHENTICATED
   * error whose `temporary` is false. Let the process exit, so that it restarts with the new one.
   * They keep trying if the user is disabled, or if `secret` is a getter.
   */
  credentials?: { user: string; secret: string };
  /**
   * A JSON Web Token, or a function that returns one for each new connection and renewal. The
   * function should cache its token. Once `connect` has succeeded, consumers and workers keep
   * trying if the function fails or its token is rejected.
   */
  token?: string | (() => string | Promise<string>);
  /** Whether the token may be sent over mq:// to a host other than loopback. Default: false. */
  allowPlaintextToken?: boolean;
  interceptors?: Interceptor[];
  /**
   * Called with background failures, such as a job's error or a failed ack that nobody awaits. By
   * default, it emits a process warning.
   *
   * Other events are always process warnings, with these codes:
   * - PULSEMQ_STOPPED, PULSEMQ_RETRYING and PULSEMQ_RESUMED report a fault and its end.
   * - PULSEMQ_LEFT_GROUP: a consumer has outlasted `pollInterval`, was removed, or lost its session.
   * - PULSEMQ_LEASE_LOST: a running job has lost its lease, or a worker has closed before its acks
   *   were confirmed.
   * - PULSEMQ_UNCOMMITTED: a partition has moved before its messages were committed, or a close has
   *   stopped waiting or could not commit.
   * - PULSEMQ_HUNG_HANDLER: a partition is not read, because two of its calls have outlasted
   *   `pollInterval` and are still running.
   */
  onError?: (error: Error) => void;
}

export interface ProducerOptions {
  compression?: Compression;
  /**
   * How long a batch may wait for more messages. A batch waits only while its own partition, or at
   * least four others, have requests in flight. It accepts messages for at most a thirtieth of
   * `deliveryTimeout`, or 100 ms if that is longer. Default: 1 ms, and up to 25 ms while thousands
   * of messages are pending on many partitions.
   */
  linger?: number;
  /** The maximum batch size. A larger message is sent in its own batch. Default: 256 KiB. */
  batchBytes?: number;
  /** The maximum number of messages in a batch. Default: 8192. */
  batchRecords?: number;
  /** The maximum total size of unacknowledged messages. Default: 64 MiB. */
  bufferBytes?: number;
  /** Whether a send waits or fails with BUFFER_FULL when the buffer is full. Default: 'wait'. */
  whenFull?: 'wait' | 'refuse';
  /** How long a buffered message may take to send, including retries. Default: 30 s. */
  deliveryTimeout?: number;
}

export interface TypedProducerOptions<T> extends ProducerOptions {
  /** Converts values to bytes. Default: JSON. */
  serializer?: Serializer<T>;
}

export interface RequestOptions extends Pick<
  SendOptions,
  'key' | 'headers' | 'priority' | 'signal'
> {
  /** How long to wait for the reply. The request expires at the same time. Default: 30 s. */
  timeout?: number;
}

export interface ConsumerOptions {
  /** Where to start if there is no committed offset. Default: 'earliest'. */
  start?: Start;
  /** What to do when the offset is out of range. Default: 'stop', or 'earliest' in a group. */
  reset?: 'stop' | 'earliest' | 'latest';
  /**
   * 'pull', the default, fetches each partition's backlog and waits for new messages in a
   * subscription. 'push' only subscribes, so a busy partition can fill the whole buffer.
   */
  mode?: 'pull' | 'push';
  /** Whether to report and skip messages that are corrupt on disk instead of stopping. */
  skipDamaged?: boolean;
  /** The maximum size of one fetch. Default: 1 MiB. */
  fetchBytes?: number;
  /** The limit for prefetched data, per broker in push mode. Default: 32 MiB. */
  bufferBytes?: number;
}

export interface MemberOptions {
  /**
   * A regular expression (RE2). Topics whose entire name matches are also consumed, even if they
   * are created later. The dead-letter topic of a matching topic is skipped.
   */
  pattern?: string;
  /**
   * A name for static membership. A process that rejoins with the same name within the session
   * timeout keeps its partitions.
   */
  instance?: string;
  /** How long the broker waits for a heartbeat before it removes the member. Default: 30 s. */
  sessionTimeout?: number;
  /** How long the application may take to finish work on revoked partitions. Default: 1 min. */
  rebalanceTimeout?: number;
}

export interface GroupOptions extends ConsumerOptions, MemberOptions {
  /** How many partitions `handle` and `handleBatches` process at a time. Default: 1. */
  concurrency?: number;
  /**
   * How long a handler call may take, or the application may go without polling, before the
   * consumer leaves the group. In manual mode, it also limits the time until an ack. Default: 5 min.
   */
  pollInterval?: number;
  /**
   * The interval between commits. Default: 1 s. false selects manual mode, in which you can read
   * more messages before you ack, and ack them in any order. Its acks are committed every second.
   * A handler's return then causes no commit, so it can collect messages and ack or commit later.
   */
  commitInterval?: number | false;
  /**
   * Whether a group in manual mode stores its start immediately, so that a restart skips
   * nothing. Default: true. With false, a 'latest' start is stored with the first commit.
   */
  commitStart?: boolean;
  /**
   * Called with newly assigned partitions before they are read. It may seek or pause them. If it
   * throws, the consumer leaves its group, and its read or handler loop fails with that error.
   */
  onAssigned?: PartitionCallback;
  /**
   * Called with partitions that are being revoked, before their final commit. A rebalance usually
   * waits for your acks, for up to three quarters of `rebalanceTimeout`. In manual mode with this
   * callback, it waits only until your next read, so write and ack the collected messages here.
   */
  onRevoked?: PartitionCallback;
  /** Called with lost partitions, which other consumers may already own. */
  onLost?: PartitionCallback;
}

export interface QueueOptions extends Omit<MemberOptions, 'rebalanceTimeout'> {
  /** Where a new group starts. Default: 'earliest'. */
  start?: Start;
  /** How many jobs the worker processes at a time. Default: 1. */
  concurrency?: number;
  /** How many jobs each broker leases at a time. By default, it adapts to the worker. */
  prefetch?: number;
  /** The lease duration. Default: the topic's queue.ack.timeout.ms. */
  ackTimeout?: number;
  /** How long the worker keeps renewing the lease of a running job. Default: 1 h. */
  handleTimeout?: number;
}

export interface TransactionOptions extends Abortable {
  /**
   * How long the transaction may stay open after its first write, up to the broker's
   * transactions.timeout-max. Default: 10 s.
   */
  timeout?: number;
}

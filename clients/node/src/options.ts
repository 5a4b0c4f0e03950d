/** The options of connect and of what a client makes. Times are in milliseconds. */

import type { ConnectionOptions } from 'node:tls';

import type { PulseError } from './errors.js';
import type { ConsumerRecord, Header, Result, TopicPartition } from './records/record.js';

export type Start = 'earliest' | 'latest' | Date;
export type Compression = 'none' | 'gzip' | 'snappy' | 'lz4' | 'zstd';
export type PartitionCallback = (partitions: TopicPartition[]) => unknown;

export interface Abortable {
  signal?: AbortSignal | undefined;
}

/** Hooks for tracing and metrics. They run in the context of who sends or receives. */
export interface Interceptor {
  /** May add headers, such as traceparent, and return a function that gets the result. */
  onSend?(topic: string, headers: Header[]): ((result: Result | PulseError) => void) | undefined;
  /** Sees a record just before the application does. */
  onReceive?(record: ConsumerRecord, group: string | undefined): void;
}

export interface ConnectOptions extends Abortable {
  /** What brokers show to operators. */
  name?: string;
  /** For how long connect tries; 10 s. */
  timeout?: number;
  /** Of one attempt, with TLS and login; 5 s. */
  connectTimeout?: number;
  /** Of one answer, after which the connection is ended; 30 s. */
  requestTimeout?: number;
  /** Silence after which a broker is asked for a sign of life; 3 s. */
  keepalive?: number;
  /** After which it is asked whether topics have changed; 1 min. */
  metadataAge?: number;
  /** For mqs://, as in node:tls: `ca` to trust, `cert` and `key` to log in with. */
  tls?: ConnectionOptions;
  /** For SCRAM-SHA-256. */
  credentials?: { user: string; secret: string };
  /** A JSON Web Token, or a function that is asked for one at each new connection. */
  token?: string | (() => string | Promise<string>);
  interceptors?: Interceptor[];
  /** Is told of failures that no call can throw, such as of a loop's acknowledgements. */
  onError?: (error: Error) => void;
}

export interface ProducerOptions {
  compression?: Compression;
  /** How long a record waits for others while its partition has a batch unanswered; 1 ms. */
  linger?: number;
  /** At which a batch is full; 256 KiB. A larger record goes alone. */
  batchBytes?: number;
  /** The same in records; 8192. */
  batchRecords?: number;
  /** Of records without a result; 64 MiB. */
  bufferBytes?: number;
  /** What sending does when the buffer is full; it waits. */
  whenFull?: 'wait' | 'refuse';
  /** Until a record that was taken has its result; 30 s. */
  deliveryTimeout?: number;
}

export interface ConsumerOptions {
  /** Where to begin, in a group when nothing is committed; earliest. */
  start?: Start;
  /** When the next offset is gone: stop the partition, or in a group go on at the earliest. */
  reset?: 'stop' | 'earliest' | 'latest';
  /** Whether records are asked for (pull) or pushed, which suits many quiet partitions. */
  mode?: 'pull' | 'push';
  /** Leave out records that a disk has damaged, and tell, instead of stopping. */
  skipDamaged?: boolean;
  /** Of one request; 1 MiB. */
  fetchBytes?: number;
  /** Of all that is read ahead, when pushed from each broker; 32 MiB. */
  bufferBytes?: number;
}

export interface MemberOptions {
  /** A regular expression (RE2); topics whose whole name matches are read, too. */
  pattern?: string;
  /** A name that outlives the process: started again within its session, it keeps its place. */
  instance?: string;
  /** After which a member that nobody hears of is removed; 30 s. */
  sessionTimeout?: number;
  /** In which the application finishes what it has of partitions that go to others; 1 min. */
  rebalanceTimeout?: number;
}

export interface GroupOptions extends ConsumerOptions, MemberOptions {
  /** After which a member leaves whose application asks for no record; 5 min. */
  pollInterval?: number;
  /** Between commits of what was processed; 1 s. With false only commit commits. */
  commitInterval?: number | false;
  /** Is told of new partitions before they are read; it may seek and pause. */
  onAssigned?: PartitionCallback;
  /** Is told of partitions that are given up, before their last commit. */
  onRevoked?: PartitionCallback;
  /** Is told of partitions that others may have already. */
  onLost?: PartitionCallback;
}

export interface QueueOptions extends Omit<MemberOptions, 'rebalanceTimeout'> {
  /** Where a new group begins; earliest. */
  start?: Start;
  /** On how many messages the application works at a time; 1. */
  concurrency?: number;
  /** How many each broker leases at a time; concurrency and those handled in 0.1 s by default. */
  prefetch?: number;
  /** How long a lease lasts; the topic's by default. */
  ackTimeout?: number;
  /** For how long the lease of a message at work is extended; 1 h. */
  handleTimeout?: number;
}

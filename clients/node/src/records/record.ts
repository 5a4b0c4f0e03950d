/** Messages, send options and send results. */

/** A key, value or header value. Strings are sent as UTF-8. */
export type Data = Uint8Array | string | null;

export type Header = [name: string, value: Data];

export interface TopicPartition {
  topic: string;
  partition: number;
}

/** Message attributes that the broker acts on. A batch that uses any is not compressed. */
export interface Attributes {
  /**
   * A deduplication ID. Repeats within the topic's dedup.window.ms are dropped. If there is no key,
   * the ID selects the partition.
   */
  id?: string;
  /** The time before which the message is not delivered. */
  deliverAt?: Date;
  /** How many milliseconds to hold the message back after it reaches the broker. */
  delay?: number;
  /** The time after which the message is no longer delivered. */
  expiresAt?: Date;
  /** The time to live in milliseconds, counted from the delivery time by the producer's clock. */
  ttl?: number;
  /** The priority, from 0 to 3. Queue groups deliver higher priorities first. */
  priority?: number;
}

/** The optional parts of a message. */
export interface SendOptions extends Attributes {
  /** Messages with the same key go to the same partition. */
  key?: Data;
  headers?: Header[] | Record<string, Data>;
  partition?: number;
  /** The event time in Unix milliseconds. Default: now. */
  timestamp?: number;
  /** Stops waiting. A message that the producer has already accepted is still sent. */
  signal?: AbortSignal | undefined;
}

/** Describes where a message was stored. */
export interface Result extends TopicPartition {
  /** The message's offset, or null if the broker no longer knows it. */
  offset: bigint | null;
  /** 'sync' (fsynced), 'batch' (written) or 'none' (in memory), as the topic is configured. */
  durability: 'sync' | 'batch' | 'none';
  /** Whether the message was already stored by an earlier attempt or under the same ID. */
  duplicate: boolean;
  /** Whether the message is delayed and has no partition or offset yet. */
  scheduled: boolean;
}

/** A consumed message. Its buffers share the batch's memory; copy them for long-term use. */
export interface ConsumerRecord extends TopicPartition {
  offset: bigint;
  /** Tells this message from one that replaces it after the log is truncated. Acks compare it. */
  leaderEpoch?: number;
  /** The message's time in Unix milliseconds. */
  timestamp: number;
  key: Buffer | null;
  value: Buffer | null;
  headers: [name: string, value: Buffer | null][];
}

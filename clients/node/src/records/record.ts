/** What is sent and read. */

/** Text is sent as UTF-8. */
export type Data = Uint8Array | string | null;

export type Header = [name: string, value: Data];

export interface TopicPartition {
  topic: string;
  partition: number;
}

/** What a record may have beside its topic and value. */
export interface SendOptions {
  /** Records with one key go to one partition. */
  key?: Data;
  headers?: Header[] | Record<string, Data>;
  partition?: number;
  /** Unix milliseconds; now by default. */
  timestamp?: number;
  /** Ends the waiting. A record that was taken is sent all the same. */
  signal?: AbortSignal;
}

/** Where a record is stored, and how safely. */
export interface Result extends TopicPartition {
  /** Null when the broker knows that it has the record, and no longer where. */
  offset: bigint | null;
  /** On disk, written, or in memory, as the topic demands. */
  durability: 'sync' | 'batch' | 'none';
}

/** A record as it was read. Its buffers are views of what came with it: copy what is kept long. */
export interface ConsumerRecord extends TopicPartition {
  offset: bigint;
  /** Unix milliseconds. */
  timestamp: number;
  key: Buffer | null;
  value: Buffer | null;
  headers: [name: string, value: Buffer | null][];
}

/** What is sent and read. */

/** Text is sent as UTF-8. */
export type Data = Uint8Array | string | null;

export type Header = [name: string, value: Data];

export interface TopicPartition {
  topic: string;
  partition: number;
}

/** What the broker acts on of a record. A batch with any of them is not compressed. */
export interface Attributes {
  /** Within dedup.window.ms only the first is stored. Without a key it chooses the partition. */
  id?: string;
  /** Before which nobody gets it. */
  deliverAt?: Date;
  /** The same, in milliseconds from its arrival at the broker. */
  delay?: number;
  /** From which on nobody gets it. */
  expiresAt?: Date;
  /** The same, in milliseconds from when it is due, by this machine's clock. */
  ttl?: number;
  /** For queue groups, 0 to 3; higher goes first. */
  priority?: number;
}

/** What a record may have beside its topic and value. */
export interface SendOptions extends Attributes {
  /** Records with one key go to one partition. */
  key?: Data;
  headers?: Header[] | Record<string, Data>;
  partition?: number;
  /** Unix milliseconds; now by default. */
  timestamp?: number;
  /** Ends the waiting. A record that was taken is sent all the same. */
  signal?: AbortSignal | undefined;
}

/** Where a record is stored, and how safely. */
export interface Result extends TopicPartition {
  /** Null when the broker knows that it has the record, and no longer where. */
  offset: bigint | null;
  /** On disk, written, or in memory, as the topic demands. */
  durability: 'sync' | 'batch' | 'none';
  /** An earlier attempt, or a record with its id, is stored at the offset. */
  duplicate: boolean;
  /** It waits for its time, and has no partition and offset yet. */
  scheduled: boolean;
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

/** Reading record batches: docs/protocol/record-batch.md. */

import { Malformed } from '../wire.js';
import { decompress } from './codec.js';
import { crc32c } from './crc.js';
import type { ConsumerRecord, TopicPartition } from './record.js';

/** Where the fields of a batch begin. */
export const layout = {
  length: 8,
  epoch: 12,
  magic: 16,
  crc: 17,
  attributes: 21,
  lastDelta: 23,
  baseTime: 27,
  maxTime: 35,
  producerId: 43,
  producerEpoch: 51,
  sequence: 53,
  count: 57,
  records: 61,
} as const;

const appendTime = 8;
const noData: Buffer = Buffer.alloc(0);

/** A record batch. `split` verifies checksums. */
export class Batch {
  readonly base: bigint;
  readonly next: bigint;
  readonly epoch: number;
  /** The size of the decompressed records, once `records` has been called. */
  unpackedBytes = 0;

  constructor(private readonly data: Buffer) {
    this.base = data.readBigInt64BE(0);
    this.next = this.base + BigInt(data.readInt32BE(layout.lastDelta) + 1);
    this.epoch = data.readInt32BE(layout.epoch);
  }

  /** Returns the batch that starts at an index of verified data. */
  static at(data: Buffer, start: number): Batch {
    const end = start + layout.epoch + data.readInt32BE(start + layout.length);
    return new Batch(data.subarray(start, end));
  }

  /** Returns whether the batch that starts at an index has no records. */
  static isEmptyAt(data: Buffer, start: number): boolean {
    return data.readInt32BE(start + layout.count) === 0;
  }

  get bytes(): number {
    return this.data.length;
  }

  private verify(): void {
    const { data } = this;
    const crc = crc32c(data.subarray(layout.attributes));
    if (data[layout.magic] !== 2 || crc !== data.readUInt32BE(layout.crc)) {
      throw new Malformed(`checksum mismatch in the batch at offset ${String(this.base)}`);
    }
  }

  /** Takes the batches of an answer apart. */
  static split(bytes: Uint8Array): Batch[] {
    const batches = [];
    let rest = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    while (rest.length) {
      const end = rest.length < layout.records ? 0 : layout.epoch + rest.readInt32BE(layout.length);
      if (end < layout.records || end > rest.length) throw new Malformed('a batch is truncated');
      const batch = new Batch(rest.subarray(0, end));
      batch.verify();
      batches.push(batch);
      rest = rest.subarray(end);
    }
    return batches;
  }

  /** Unpacks the records from an offset on. */
  records(place: TopicPartition, from = 0n): ConsumerRecord[] {
    const attributes = this.data.readUInt16BE(layout.attributes);
    const unpacked = decompress(attributes & 7, this.data.subarray(layout.records));
    this.unpackedBytes = unpacked.length;
    cursor.reset(unpacked);
    try {
      return this.decode(cursor, place, from);
    } finally {
      cursor.reset(noData); // lets the batch be freed
    }
  }

  private decode(r: Cursor, { topic, partition }: TopicPartition, from: bigint): ConsumerRecord[] {
    const appended = this.data.readUInt16BE(layout.attributes) & appendTime;
    const time = Number(this.data.readBigInt64BE(appended ? layout.maxTime : layout.baseTime));
    const records: ConsumerRecord[] = [];
    const leaderEpoch = this.epoch;
    const skipped = Number(from - this.base);
    for (let left = this.data.readInt32BE(layout.count); left > 0; left--) {
      const end = r.varint() + r.at;
      r.at++; // attributes
      const timestamp = time + r.varint() * (appended ? 0 : 1);
      const delta = r.varint();
      const key = r.bytes();
      const value = r.bytes();
      const headers = r.headers();
      if (r.at !== end) throw new Malformed('a record has the wrong length');
      const offset = this.base + BigInt(delta);
      if (delta >= skipped)
        records.push({ topic, partition, offset, leaderEpoch, timestamp, key, value, headers });
    }
    if (r.at !== r.data.length) throw new Malformed('a batch has bytes after its last record');
    return records;
  }
}

class Cursor {
  data = noData;
  at = 0;
  /** The previous record's header names. Most records repeat them, and decoding one is slow. */
  private names: string[] = [];

  reset(data: Buffer): void {
    this.data = data;
    this.at = 0;
    this.names = [];
  }

  varint(): number {
    for (let n = 0, scale = 1; scale < 2 ** 70; scale *= 128) {
      const byte = this.data[this.at++];
      if (byte === undefined) break;
      n += (byte & 0x7f) * scale;
      if (byte < 0x80) return n & 1 ? -(n + 1) / 2 : n / 2;
    }
    throw new Malformed('a varint in a record is too long');
  }

  bytes(): Buffer | null {
    const size = this.varint();
    return size < 0 ? null : this.data.subarray(this.at, (this.at += size));
  }

  headers(): ConsumerRecord['headers'] {
    const count = Math.max(this.varint(), 0);
    if (count > this.data.length - this.at) throw new Malformed('a record has the wrong length');
    // A push would reserve space for 17 headers.
    const headers = new Array<ConsumerRecord['headers'][number]>(count);
    for (let i = 0; i < count; i++) headers[i] = [this.name(i), this.bytes()];
    return headers;
  }

  private name(index: number): string {
    const size = Math.max(this.varint(), 0);
    const start = this.at;
    this.at += size;
    const previous = this.names[index];
    if (previous?.length === size && this.hasAscii(previous, start)) return previous;
    return (this.names[index] = this.data.toString('utf8', start, this.at));
  }

  private hasAscii(text: string, start: number): boolean {
    for (let i = 0; i < text.length; i++) {
      const code = text.charCodeAt(i);
      if (code >= 0x80 || code !== this.data[start + i]) return false;
    }
    return true;
  }
}

/**
 * All batches share one cursor. If a full garbage collection finds none alive, V8 discards the
 * decoder's optimized code, and has to compile it again.
 */
const cursor = new Cursor();

/** Writing record batches: docs/protocol/record-batch.md. */

import { types } from 'node:util';

import type { InitProducerResponse } from '../protocol/init-producer.js';
import { attributeNames } from './attributes.js';
import { layout } from './batch.js';
import type { Codec } from './codec.js';
import { crc32c } from './crc.js';
import type { Data, Header } from './record.js';

export interface Unsent {
  timestamp: number;
  key: Data;
  value: Data;
  headers: Header[];
}

const attributesBit = 0x4000;

const zigzag = (n: number): number => (n < 0 ? -2 * n - 1 : 2 * n);

function varintBytes(n: number): number {
  let size = 1;
  for (let rest = zigzag(n); rest >= 128; rest /= 128) size++;
  return size;
}

function lengthOf(data: Data): number {
  if (types.isUint8Array(data)) return data.length;
  if (typeof data === 'string') return Buffer.byteLength(data);
  if ((data as unknown) === null) return -1;
  throw new TypeError(
    `a key, value or header has type ${typeof data}; it must be bytes, a string or null`,
  );
}

function sizedBytes(data: Data): number {
  const length = lengthOf(data);
  return varintBytes(length) + Math.max(length, 0);
}

/** Gathers records as the bytes of a batch. */
export class Builder {
  count = 0;
  private hasAttributes = false;
  size: number = layout.records;
  private data: Buffer;
  private baseTime = 0;
  private maxTime = 0;

  constructor(capacity = 512) {
    this.data = Buffer.allocUnsafe(capacity);
  }

  /** Adds a record unless it does not fit. The first one always does. */
  add({ timestamp, key, value, headers }: Unsent, bytesMax: number): boolean {
    if (!this.count) this.baseTime = this.maxTime = timestamp;
    const delta = timestamp - this.baseTime;
    let body = 1 + varintBytes(delta) + varintBytes(this.count) + varintBytes(headers.length);
    body += sizedBytes(key) + sizedBytes(value);
    for (const [name, content] of headers) body += sizedBytes(name) + sizedBytes(content);
    const end = this.size + varintBytes(body) + body;
    if (this.count && end > bytesMax) return false;
    if (end > this.data.length) {
      const larger = Buffer.allocUnsafe(Math.max(Math.min(end * 2, bytesMax), end));
      this.data.copy(larger, 0, 0, this.size);
      this.data = larger;
    }
    this.varint(body);
    this.varint(0); // attributes
    this.varint(delta);
    this.varint(this.count++);
    this.sized(key);
    this.sized(value);
    this.varint(headers.length);
    for (const [name, content] of headers) {
      this.hasAttributes ||= attributeNames.has(name) || name === 'mq-group';
      this.sized(name);
      this.sized(content);
    }
    this.maxTime = Math.max(this.maxTime, timestamp);
    return true;
  }

  private varint(n: number): void {
    let rest = zigzag(n);
    for (; rest >= 128; rest = Math.floor(rest / 128)) this.data[this.size++] = rest | 0x80;
    this.data[this.size++] = rest;
  }

  private sized(data: Data): void {
    const length = lengthOf(data);
    this.varint(length);
    if (data === null) return;
    if (typeof data === 'string') this.data.write(data, this.size);
    else this.data.set(data, this.size);
    this.size += length;
  }

  /** Makes the batch, which is good until the next call. */
  build(codec: Codec, producer: InitProducerResponse, sequence: number): Buffer {
    const plain = this.data.subarray(0, this.size).fill(0, 0, layout.records);
    const area = plain.subarray(layout.records);
    const packed = this.hasAttributes ? area : codec.compress(area);
    const flags = this.hasAttributes ? attributesBit : 0;
    const smaller = packed.length < this.size - layout.records;
    const batch = smaller ? Buffer.concat([plain.subarray(0, layout.records), packed]) : plain;
    batch.writeInt32BE(batch.length - layout.epoch, layout.length);
    batch.writeInt32BE(-1, layout.epoch);
    batch.writeInt8(2, layout.magic);
    batch.writeInt16BE(smaller ? codec.number : flags, layout.attributes);
    batch.writeInt32BE(this.count - 1, layout.lastDelta);
    batch.writeBigInt64BE(BigInt(this.baseTime), layout.baseTime);
    batch.writeBigInt64BE(BigInt(this.maxTime), layout.maxTime);
    batch.writeBigInt64BE(producer.producerId, layout.producerId);
    batch.writeInt16BE(producer.producerEpoch, layout.producerEpoch);
    batch.writeInt32BE(sequence, layout.sequence);
    batch.writeInt32BE(this.count, layout.count);
    batch.writeUInt32BE(crc32c(batch.subarray(layout.attributes)), layout.crc);
    return batch;
  }
}

/** Compression of the records of a batch: docs/protocol/compression.md. */

import { gunzipSync, gzipSync, zstdCompressSync, zstdDecompressSync } from 'node:zlib';

import { PulseError } from '../errors.js';
import type { Compression } from '../options.js';
import { Malformed } from '../wire.js';
import load from './libraries.cjs';
import { lz4Frames } from './lz4-frames.js';

const names = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const;
const decompressedMax = 128 << 20; // a few bytes can decompress to a very large number of them
const xerialHead = Buffer.from('82534e41505059000000000100000001', 'hex');
const xerialBlockBytes = 32 << 10;

interface Libraries {
  snappyjs: { compress(data: Buffer): Buffer; uncompress(data: Buffer, most: number): Buffer };
  'lz4-napi': Record<'compressFrameSync' | 'decompressFrameSync', (data: Buffer) => Buffer>;
}

/** Loads a package when it is first needed. */
function library<Name extends keyof Libraries>(name: Name): Libraries[Name] {
  try {
    return load(name) as Libraries[Name];
  } catch (e) {
    throw new PulseError('UNSUPPORTED_COMPRESSION', `this codec requires the ${name} package`, e);
  }
}

export interface Codec {
  number: number;
  compress: (data: Buffer) => Uint8Array;
}

export function codecFor(name: Compression): Codec {
  const number = names.indexOf(name);
  switch (name) {
    case 'none':
      return { number, compress: (data) => data };
    case 'gzip':
      return { number, compress: gzipSync };
    case 'snappy':
      return { number, compress: toSnappy };
    case 'lz4':
      return { number, compress: library('lz4-napi').compressFrameSync };
    case 'zstd':
      return { number, compress: zstdCompressSync };
  }
}

function toSnappy(data: Buffer): Buffer {
  const parts: Buffer[] = [xerialHead];
  for (let at = 0; at < data.length; at += xerialBlockBytes) {
    const block = library('snappyjs').compress(data.subarray(at, at + xerialBlockBytes));
    const size = Buffer.alloc(4);
    size.writeUInt32BE(block.length);
    parts.push(size, block);
  }
  return Buffer.concat(parts);
}

function* snappyBlocks(data: Buffer): Generator<Buffer> {
  if (!data.subarray(0, 8).equals(xerialHead.subarray(0, 8))) {
    yield data;
    return;
  }
  for (let at = xerialHead.length; at < data.length;) {
    const end = at + 4 + data.readUInt32BE(at);
    yield data.subarray(at + 4, end);
    at = end;
  }
}

export function decompress(codec: number, data: Buffer): Buffer {
  const parts: Uint8Array[] = [];
  let room = decompressedMax;
  const add = (part: Uint8Array): void => {
    if ((room -= part.length) < 0)
      throw new Malformed(`a batch decompresses to more than ${decompressedMax} bytes`);
    parts.push(part);
  };
  switch (names[codec]) {
    case 'none':
      return data;
    case 'gzip':
      return gunzipSync(data, { maxOutputLength: room });
    case 'snappy':
      for (const block of snappyBlocks(data)) add(library('snappyjs').uncompress(block, room));
      break;
    case 'lz4': // which grows 255 times at most
      for (const frame of lz4Frames(data)) add(library('lz4-napi').decompressFrameSync(frame));
      break;
    case 'zstd':
      return zstdDecompressSync(data, { maxOutputLength: room });
    default:
      throw new Malformed(`unknown compression codec ${codec}`);
  }
  return Buffer.concat(parts);
}

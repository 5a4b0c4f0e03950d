/** Splits LZ4 data into frames, because lz4-napi ignores everything after the first one. */

import { Malformed } from '../wire.js';

const magic = 0x184d2204;
const flag = { blockChecksums: 0x10, contentSize: 0x08, contentChecksum: 0x04 };
const headerBytesMin = 7; // the magic number, the flags, the block size and a checksum
const blockSizeMask = 0x7fffffff; // the top bit marks an uncompressed block
const truncated = 'an LZ4 frame is truncated';

export function* lz4Frames(data: Buffer): Generator<Buffer> {
  for (let rest = data; rest.length;) {
    const size = frameBytes(rest);
    yield rest.subarray(0, size);
    rest = rest.subarray(size);
  }
}

/** Returns the size of the frame at the start of the data. */
function frameBytes(data: Buffer): number {
  if (data.length < headerBytesMin) throw new Malformed(truncated);
  if (data.readUInt32LE(0) !== magic) throw new Malformed('an LZ4 frame has no magic number');
  const flags = data.readUInt8(4);
  let end = headerBytesMin + (flags & flag.contentSize ? 8 : 0);
  for (;;) {
    if (end + 4 > data.length) throw new Malformed(truncated);
    const block = data.readUInt32LE(end);
    end += 4;
    if (!block) break;
    end += (block & blockSizeMask) + (flags & flag.blockChecksums ? 4 : 0);
  }
  if (flags & flag.contentChecksum) end += 4;
  if (end > data.length) throw new Malformed(truncated);
  return end;
}

/** CRC-32C: the processor's where the optional package for it is installed. */

import load from './libraries.cjs';

const table = Int32Array.from({ length: 256 }, (_, crc) => {
  for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0);
  return crc;
});

export function plainCrc32c(data: Buffer): number {
  let crc = -1;
  for (let i = 0; i < data.length; i++)
    crc = (table[(crc ^ (data[i] ?? 0)) & 0xff] ?? 0) ^ (crc >>> 8);
  return ~crc >>> 0;
}

function choose(): typeof plainCrc32c {
  try {
    return (load('@node-rs/crc32') as { crc32c: typeof plainCrc32c }).crc32c;
  } catch {
    return plainCrc32c;
  }
}

export const crc32c = choose();

/** Which partition a key belongs to: docs/protocol/partitioner.md. */

const factor = 0x5bd1e995;

export function partitionFor(key: Uint8Array, partitions: number): number {
  let h = 0x9747b28c ^ key.length;
  let k = 0;
  for (let i = 0; i < key.length; i++) {
    k |= (key[i] ?? 0) << (8 * (i % 4));
    if (i % 4 < 3) continue;
    k = Math.imul(k, factor);
    h = Math.imul(h, factor) ^ Math.imul(k ^ (k >>> 24), factor);
    k = 0;
  }
  if (key.length % 4) h = Math.imul(h ^ k, factor);
  h = Math.imul(h ^ (h >>> 13), factor);
  return ((h ^ (h >>> 15)) & 0x7fffffff) % partitions;
}

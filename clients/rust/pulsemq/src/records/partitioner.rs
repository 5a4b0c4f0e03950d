//! Which partition a key belongs to: `docs/protocol/partitioner.md`.

const FACTOR: u32 = 0x5bd1_e995;

pub fn partition_for(key: &[u8], partitions: usize) -> u32 {
    let mut h = 0x9747_b28c ^ key.len() as u32;
    let (words, rest) = key.as_chunks();
    for word in words {
        let k = u32::from_le_bytes(*word).wrapping_mul(FACTOR);
        h = h.wrapping_mul(FACTOR) ^ (k ^ (k >> 24)).wrapping_mul(FACTOR);
    }
    if !rest.is_empty() {
        h = (h ^ rest.iter().rfold(0, |k, byte| (k << 8) | u32::from(*byte))).wrapping_mul(FACTOR);
    }
    h = (h ^ (h >> 13)).wrapping_mul(FACTOR);
    ((h ^ (h >> 15)) & 0x7fff_ffff) % partitions.max(1) as u32
}

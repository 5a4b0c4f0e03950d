"""Which partition a key belongs to: docs/protocol/partitioner.md."""

from collections import defaultdict
from struct import Struct, unpack

_SEED = 0x9747B28C
_FACTOR = 0x5BD1E995
_MASK = 0xFFFFFFFF

HASH_BITS = 0x7FFFFFFF  # the part of a hash that selects the partition

# Hashing keys together costs more than it saves unless there are this many of one length.
_TOGETHER_MIN = 16

_WORDS = [Struct(f"<{count}I").unpack for count in range(65)]  # readers for the usual lengths


def murmur2(key: bytes) -> int:
    size = len(key)
    count, h = size // 4 + 1, _SEED ^ size
    read = _WORDS[count] if count < len(_WORDS) else Struct(f"<{count}I").unpack
    words = read(key.ljust(4 * count, b"\0"))  # the last word has the remaining 0 to 3 bytes
    for word in words[:-1]:
        k = word * _FACTOR & _MASK
        h = (h * _FACTOR ^ (k ^ k >> 24) * _FACTOR) & _MASK
    if size & 3:
        h = (h ^ words[-1]) * _FACTOR & _MASK
    h = (h ^ h >> 13) * _FACTOR & _MASK
    return h ^ h >> 15


def murmur2_all(keys: list[bytes]) -> list[int]:
    """Return the hash of each key. This is several times faster than hashing them one by one."""
    by_size: defaultdict[int, list[bytes]] = defaultdict(list)
    for key in keys:
        by_size[len(key)].append(key)
    hashes = {
        size: iter(_hash_together(same)) if len(same) >= _TOGETHER_MIN else map(murmur2, same)
        for size, same in by_size.items()
    }
    return [next(hashes[len(key)]) for key in keys]


def _hash_together(keys: list[bytes]) -> tuple[int, ...]:
    """Run murmur2 on keys of one length, each in its own 64 bits of one large integer.

    A product of two 32-bit numbers fits in 64 bits, so the keys don't affect each other.
    """
    count, size, data = len(keys), len(keys[0]), b"".join(keys)
    ones = int.from_bytes((1).to_bytes(8, "little") * count, "little")
    mask, h = ones * _MASK, ones * (_SEED ^ size)
    for at in range(0, size, 4):
        words = bytearray(8 * count)
        for byte in range(min(4, size - at)):
            words[byte::8] = data[at + byte :: size]
        k = int.from_bytes(words, "little")
        if size - at >= 4:
            k = k * _FACTOR & mask
            h = (h * _FACTOR ^ ((k ^ k >> 24) & mask) * _FACTOR) & mask
        else:
            h = (h ^ k) * _FACTOR & mask
    h = ((h ^ h >> 13) & mask) * _FACTOR & mask
    return unpack(f"<{count}Q", ((h ^ h >> 15) & mask).to_bytes(8 * count, "little"))


def partition_for(key: bytes, partitions: int) -> int:
    return (murmur2(key) & HASH_BITS) % partitions if partitions > 1 else 0

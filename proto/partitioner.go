package proto

// Murmur2 returns the 32-bit MurmurHash2 with the seed that Kafka's clients use, so that all
// clients map a key to the same partition.
func Murmur2(key []byte) uint32 {
	const (
		seed = 0x9747b28c
		m    = 0x5bd1e995
		r    = 24
	)
	h := uint32(seed) ^ uint32(len(key))
	for len(key) >= 4 {
		k := uint32(key[0]) | uint32(key[1])<<8 | uint32(key[2])<<16 | uint32(key[3])<<24
		key = key[4:]
		k *= m
		k ^= k >> r
		k *= m
		h *= m
		h ^= k
	}
	switch len(key) {
	case 3:
		h ^= uint32(key[2]) << 16
		fallthrough
	case 2:
		h ^= uint32(key[1]) << 8
		fallthrough
	case 1:
		h ^= uint32(key[0])
		h *= m
	}
	h ^= h >> 13
	h *= m
	h ^= h >> 15
	return h
}

// PartitionForKey returns a key's partition, given a partition count of at least one. An empty key
// is hashed like any other. For a null key, the producer chooses the partition instead.
func PartitionForKey(key []byte, partitions uint32) uint32 {
	return (Murmur2(key) & 0x7fffffff) % partitions
}

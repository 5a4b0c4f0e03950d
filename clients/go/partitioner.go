package pulsemq

import (
	"math/rand/v2"

	"github.com/pulsemq/pulsemq/proto"
)

// A Partitioner chooses the partition for a message that does not specify one. It must be safe for
// concurrent use. The partition count is at least 1. An out-of-range result fails the message with
// [ErrInvalidPartition].
//
// If it returns [StickyPartition], the producer uses one partition until its batch is full or sent,
// and then picks another at random. This lets messages without a key share batches.
//
// Deduplication works within a partition, so messages with the same ID must go to the same one.
type Partitioner func(m *Message, partitions uint32) uint32

// StickyPartition is returned by a [Partitioner] to let the producer choose.
const StickyPartition uint32 = 1<<32 - 1

// PartitionByKey is the default partitioner. It uses the murmur2 hash of the key, as Kafka's Java
// client and all PulseMQ SDKs do. librdkafka and sarama use other hashes by default; see
// docs/protocol/partitioner.md. An empty key is hashed like any other, and a nil key returns
// [StickyPartition].
func PartitionByKey(m *Message, partitions uint32) uint32 {
	if m.Key == nil {
		return StickyPartition
	}
	return proto.PartitionForKey(m.Key, partitions)
}

// PartitionAtRandom spreads messages evenly and ignores their keys. A message with an ID is
// partitioned as by [PartitionByKey], so that deduplication still works.
func PartitionAtRandom(m *Message, partitions uint32) uint32 {
	if m != nil && m.ID != "" {
		return partitionByID(m, partitions)
	}
	return rand.Uint32N(partitions)
}

// partitionOf calls the partitioner, and returns the message to send. The application's partitioner gets a
// copy, because passing m to an unknown function would move every caller's message to the heap.
func (p *Producer) partitionOf(m *Message, partitions uint32) (uint32, *Message) {
	if p.config.partitioner == nil {
		return PartitionByKey(m, partitions), m
	}
	copied := *m
	return p.config.partitioner(&copied, partitions), &copied
}

// partitionByID returns the partition for a message with an ID. All clients and the broker's
// scheduler make the same choice.
func partitionByID(m *Message, partitions uint32) uint32 {
	if m.Key != nil {
		return proto.PartitionForKey(m.Key, partitions)
	}
	return proto.PartitionForKey([]byte(m.ID), partitions)
}

package pulsemq

import (
	"math/rand/v2"

	"github.com/pulsemq/pulsemq/proto"
)

// Partitioner chooses the partition of a message that names none.
//
// It is called by every goroutine that sends, at the same time. partitions is at least 1. A number
// that is not below partitions fails the message with ErrInvalidPartition. Returning
// StickyPartition leaves the choice to the producer, which stays with one partition until its batch
// is full or sent and then takes another at random: small messages without a key share batches
// instead of spreading over many small ones. Messages with one ID need one partition, or each is
// stored.
type Partitioner func(m *Message, partitions uint32) uint32

// StickyPartition is what a Partitioner returns to leave the choice to the producer.
const StickyPartition uint32 = 1<<32 - 1

// PartitionByKey is the default: the murmur2 hash of the key decides, as with Kafka's Java client,
// so that a key has the same partition whichever client sends it. librdkafka and sarama hash
// otherwise by default: docs/protocol/partitioner.md. A null key is StickyPartition. An empty key
// is a key.
func PartitionByKey(m *Message, partitions uint32) uint32 {
	if m.Key == nil {
		return StickyPartition
	}
	return proto.PartitionForKey(m.Key, partitions)
}

// PartitionAtRandom spreads messages evenly whatever their keys. One with an ID goes where it
// does by default, since its duplicates have to meet it.
func PartitionAtRandom(m *Message, partitions uint32) uint32 {
	if m != nil && m.ID != "" {
		return partitionByID(m, partitions)
	}
	return rand.Uint32N(partitions)
}

// partitionByID is where every client and the broker's scheduler put a message with an ID.
func partitionByID(m *Message, partitions uint32) uint32 {
	if m.Key != nil {
		return proto.PartitionForKey(m.Key, partitions)
	}
	return proto.PartitionForKey([]byte(m.ID), partitions)
}

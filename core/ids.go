package core

import (
	"encoding/hex"
	"fmt"
)

// TopicID is a random 128-bit ID that a topic gets at creation. It is never reused, so it
// distinguishes a topic from a deleted one with the same name.
type TopicID [16]byte

// String returns 32 lowercase hexadecimal digits, which are also the directory name.
func (id TopicID) String() string { return hex.EncodeToString(id[:]) }

// ParseTopicID reads what String wrote.
func ParseTopicID(s string) (TopicID, error) {
	var id TopicID
	if len(s) != 2*len(id) {
		return id, fmt.Errorf("topic ID %q has %d characters; it must be %d hexadecimal digits", s,
			len(s), 2*len(id))
	}
	if _, err := hex.Decode(id[:], []byte(s)); err != nil {
		return id, fmt.Errorf("topic ID %q: %w", s, err)
	}
	return id, nil
}

// PartitionID names a partition in frames and journals. IDs come from the
// metadata log and are never reused. Zero is no partition.
type PartitionID uint64

// MetadataPartition is the partition whose log holds the cluster's metadata
// commands. It is written with the same frames and journal as any other.
const MetadataPartition PartitionID = 1

// PartitionIDFirst is the first ID for topic partitions. Lower IDs are reserved for the broker's
// internal partitions.
const PartitionIDFirst PartitionID = 16

// PartitionIDStriped is the lowest ID that ShardOf maps to shards in rotation. Only partitions
// created at LevelSafeguards or later have such IDs.
const PartitionIDStriped PartitionID = 1 << 32

// PartitionNumber is a partition's index in its topic, from 0.
type PartitionNumber uint32

// Offset is a record's position in its partition. "Next" and "end" offsets are exclusive: ranges
// are [base, next).
type Offset int64

// Index is the position of a frame in its partition's replicated log, from 1.
// It equals the raft index.
type Index uint64

// Term is the raft term of a frame; clients see it as the leader epoch.
type Term uint32

// TermMax keeps a term representable as a leader epoch, which is an int32.
const TermMax Term = 1<<31 - 1

// LeaderEpoch is the term as clients see it. -1 means "not known".
type LeaderEpoch int32

// LeaderEpochGap is how many leader epochs a partition skips when it may have lost committed
// entries.
const LeaderEpochGap = 1 << 10

// Era is higher after a LeaderEpochGap than in any epoch of the lost history. Counters that other
// partitions remember are derived from it, so they never repeat. It also rises without a loss, once
// in 512 epochs.
func (e LeaderEpoch) Era() int64 { return int64(max(e, 0)) / (LeaderEpochGap / 2) }

// Generation orders rewrites of one index on one replica's disk. It is local
// to a data directory and rises after a truncation, a failed write or sync, and
// every unclean shutdown.
type Generation uint32

// SegmentNumber names a segment file of a partition; it is never reused.
type SegmentNumber uint32

// ProducerID names an idempotent producer; -1 means none.
type ProducerID int64

// NodeID names a broker of the cluster, from 1.
type NodeID uint32

// ShardID is a shard's index on its node, from 0.
type ShardID uint16

// ShardOf returns a partition's default shard. From PartitionIDStriped on, consecutive IDs go to
// consecutive shards. Lower IDs are hashed with the splitmix64 finalizer. Below LevelProgress, the
// result decides which journal has a partition's data, so it must never change for an existing ID.
// From that level on, a node may choose another shard; see mail.ShardMap.
func ShardOf(id PartitionID, shards int) ShardID {
	Assert(shards > 0, "a node has at least one shard")
	x := uint64(id)
	if id >= PartitionIDStriped {
		return ShardID(x % uint64(shards))
	}
	x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9
	x = (x ^ (x >> 27)) * 0x94d049bb133111eb
	x ^= x >> 31
	return ShardID(x % uint64(shards))
}

package pulsemq

import (
	"encoding/hex"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// TopicID distinguishes a topic from a deleted one that had the same name.
type TopicID [16]byte

// String returns the ID in hexadecimal.
func (id TopicID) String() string { return hex.EncodeToString(id[:]) }

// TopicSpec describes a topic for [Admin.CreateTopic].
type TopicSpec struct {
	Name       string
	Partitions uint32            // 0 uses the broker's default
	Replicas   uint16            // 0 uses the broker's default
	Config     map[string]string // settings that differ from the broker's defaults

	// ValidateOnly checks the request without creating the topic.
	ValidateOnly bool
}

// TopicChange lists the changes that [Admin.AlterTopic] applies atomically.
type TopicChange struct {
	Set        map[string]string // settings to change
	Unset      []string          // settings to reset to the broker's defaults
	Partitions uint32            // the new, higher partition count; 0 keeps the current one

	// AllowDataLoss confirms a change that loses or reorders stored messages, such as a shorter retention.
	// Without it, such a change fails with [ErrUnconfirmedDataLoss].
	AllowDataLoss bool

	// ValidateOnly checks the change without applying it.
	ValidateOnly bool
}

// Topic summarizes a topic.
type Topic struct {
	Name       string
	ID         TopicID
	Partitions []TopicPartition // sorted by partition number
}

// TopicPartition describes a partition's leader and replicas.
type TopicPartition struct {
	Number      uint32
	Leader      uint32 // node ID; 0 if there is no leader
	LeaderEpoch int32  // -1 when unknown
	Replicas    []uint32
}

// TopicDescription describes a topic's partitions and settings.
type TopicDescription struct {
	Name       string
	ID         TopicID
	Replicas   uint16
	Partitions []PartitionDescription // sorted by partition number
	Config     []ConfigEntry          // sorted by key

	// ReceivesDeadLetters is true if this is the dead-letter topic of a topic or a queue group.
	ReceivesDeadLetters bool
}

// PartitionDescription describes a partition and its offsets. If its leader could not be queried,
// Err holds the reason and the offsets are -1.
type PartitionDescription struct {
	TopicPartition
	LogStartOffset int64 // the oldest retained offset
	HighWatermark  int64 // one more than the last offset that consumers may see
	// ActualHighWatermark also includes the messages that wait for an open transaction. It equals
	// HighWatermark if there are none.
	ActualHighWatermark int64
	LogEndOffset        int64 // the next offset to be assigned
	SizeBytes           uint64
	Storage             *PartitionStorage // nil if the broker does not report it
	Shard               *PartitionShard   // nil if the broker does not report it
	Err                 error
}

// PartitionShard is the thread that serves a partition on its leader. A broker can move the partition to
// another shard at any time.
type PartitionShard struct {
	Number int // starts at 0 on each broker
	// PartitionLoad is the fraction of the shard's time that the partition has recently used, from 0 to 1.
	PartitionLoad float64
}

// PartitionStorage describes the integrity of a partition's stored data.
type PartitionStorage struct {
	// VerifiedSince shows how recent the verification is: every segment that was sealed before this
	// time has been verified since. It is zero if unknown.
	VerifiedSince time.Time
	// Verifying is true while a check started by [Admin.VerifyTopic] is running.
	Verifying bool
	// SealedBytes is the amount of data that a verification reads.
	SealedBytes uint64
	// DamagesTotal is the number of known corrupt ranges. It can exceed len(Damages).
	DamagesTotal uint32
	Damages      []StoredDamage // in ascending order
	// Followers lists the followers that finished the latest check started by [Admin.VerifyTopic].
	// A follower is missing if it was out of sync, the leader has changed since, or the cluster is
	// below feature level 5.
	Followers []FollowerVerification
}

// FollowerVerification is the result of checking a follower's replica. The follower repairs any
// corruption by copying the leader's log.
type FollowerVerification struct {
	Node    uint32
	Damages []StoredDamage // the first 100, with only Base and Next set
}

// StoredDamage is a range of messages that are corrupt on the broker's disk. A consumer that
// reaches it gets [ErrCorruptRecord].
type StoredDamage struct {
	Base, Next int64     // the offsets, [Base, Next)
	Found      time.Time // when the broker first detected it after its last startup
	// File is the affected file in the broker's data directory, or "" if unknown.
	File string
	Text string // a human-readable description
}

// Verification is the result of starting [Admin.VerifyTopic] in one partition.
type Verification struct {
	Partition   uint32
	SealedBytes uint64 // bytes to be verified
	Err         error
}

// ConfigSource identifies where a setting's value comes from.
type ConfigSource = proto.ConfigSource

// These are the sources of settings.
const (
	ConfigSourceDefault = proto.ConfigSourceDefault // the broker's default
	ConfigSourceTopic   = proto.ConfigSourceTopic   // set on the topic
)

// ConfigEntry is one setting of a topic.
type ConfigEntry struct {
	Key    string
	Value  string
	Source ConfigSource
	Doc    string
}

// OffsetSpec selects the offset that [Admin.ListOffsets] looks up.
type OffsetSpec struct {
	kind proto.OffsetKind
	ms   int64
	// actual makes OffsetKindLatest include the messages that wait for an open transaction.
	actual bool
}

// OffsetEarliest selects the oldest retained message.
func OffsetEarliest() OffsetSpec { return OffsetSpec{kind: proto.OffsetKindEarliest} }

// OffsetLatest selects the high watermark, which is the offset of the next message to become
// visible.
func OffsetLatest() OffsetSpec { return OffsetSpec{kind: proto.OffsetKindLatest} }

// OffsetAtTime selects the first message whose timestamp is at or after t.
func OffsetAtTime(t time.Time) OffsetSpec {
	return OffsetSpec{kind: proto.OffsetKindTimestamp, ms: t.UnixMilli()}
}

// OffsetMaxTimestamp selects the first message with the highest timestamp.
func OffsetMaxTimestamp() OffsetSpec { return OffsetSpec{kind: proto.OffsetKindMaxTimestamp} }

// PartitionOffset is the result of [Admin.ListOffsets] for one partition.
type PartitionOffset struct {
	Partition   uint32
	Offset      int64     // -1 when no record matches
	Timestamp   time.Time // set only for OffsetAtTime and OffsetMaxTimestamp
	LeaderEpoch int32     // -1 when no record matches
	Err         error
}

// Found reports whether a matching offset exists.
func (o PartitionOffset) Found() bool { return o.Err == nil && o.Offset >= 0 }

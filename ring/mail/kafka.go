package mail

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// KafkaCommand is a Kafka client's request about one group.
type KafkaCommand struct {
	Group string
	// Request is a *GroupOffsets, or a request of package kmsg. The answer's Body is the same
	// *GroupOffsets, or the response; of a request about several groups, the part about Group.
	Request any
	// Client is the client's name for itself.
	Client string
	// NewMemberID is for a member that joins without one. It is random, which a shard cannot be.
	NewMemberID string
	// InitialDelay is how long an empty classic group waits for more members, in nanoseconds.
	InitialDelay int64
}

// OffsetsOp says what GroupOffsets asks for.
type OffsetsOp uint8

const (
	// OffsetsFetch reads Offsets; OffsetsFetchAll first finds the partitions that have one.
	OffsetsFetch OffsetsOp = iota
	OffsetsFetchAll
	OffsetsCommit
	OffsetsDelete
	// OffsetsSeekQueue and OffsetsDeleteQueue are for a queue group without members.
	OffsetsSeekQueue
	OffsetsDeleteQueue
)

// GroupOffsets has a coordinator read or write offsets at the partitions' leaders. It belongs to
// the shard until it is answered.
type GroupOffsets struct {
	Op OffsetsOp
	// Who commits. Generation is a member epoch in groups that the broker assigns, and negative
	// for a client that is no member.
	Member, Instance string
	Generation       int32

	Offsets []GroupOffset
}

// GroupOffset is a group's offset in one partition.
type GroupOffset struct {
	Topic     *core.Topic
	Number    core.PartitionNumber
	Offset    int64 // -1 none
	LastEpoch int32
	Metadata  string

	// Refused is the coordinator's reason not to ask the partition, as an error code of Kafka.
	Refused int16
	// Code is what the partition answered.
	Code proto.Code
}

// ShareGroup is the body of RequestShareGroup and of its answer: what any node may have to know of
// a queue group for Kafka's share consumers.
type ShareGroup struct {
	Group string
	// Member asks for its Epoch, which is -1 when it is none.
	Member string
	Epoch  int64
	// Settings are set where they are not negative; the answer has those that hold.
	Settings ShareSettings
}

// ShareSettings are what native members say in LEASE, and Kafka keeps with the group.
type ShareSettings struct {
	Earliest    int32 // 1: a partition is begun at its start; 0: at its end
	LeaseMillis int32 // 0: the topic's
}

// Keyless is the body of the answer that refuses a batch for a compacted topic: the indexes of its
// first records without a key. Kafka's clients tell those from the others of their batch.
type Keyless []int32

// Lagging are the voters that their leaders do not count as in sync.
type Lagging map[core.PartitionID][]core.NodeID

// MetadataEpoch asks the metadata shard for an epoch that includes every change committed before the
// request. The response has the same type.
type MetadataEpoch struct{ Epoch uint64 }

package mail

import (
	"sync/atomic"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// KafkaCommand is a Kafka client's request about one group.
type KafkaCommand struct {
	Group string
	// Request is a *GroupOffsets or a kmsg request. The Response's Body is the same *GroupOffsets, or
	// the kmsg response. If the request covers several groups, Body has only the part for Group.
	Request any
	// Client is the client ID.
	Client string
	// NewMemberID is the ID for a member that joins without one. It is supplied here because a
	// shard cannot generate random values.
	NewMemberID string
	// InitialDelay is how long an empty classic group waits for more members, in nanoseconds.
	InitialDelay int64
	// Truncated is set if the assignments of a SyncGroup were too large, and have been discarded.
	Truncated bool

	released atomic.Bool
}

// Release is called by the coordinator when it no longer needs a Request whose response may take minutes.
func (c *KafkaCommand) Release() {
	c.Request = nil
	c.released.Store(true)
}

// Released reports whether Release has been called.
func (c *KafkaCommand) Released() bool { return c.released.Load() }

// OffsetsOp is the operation that a GroupOffsets requests.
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

// GroupOffsets asks a coordinator to read or write offsets on the partitions' leaders. It belongs
// to the shard until the shard responds.
type GroupOffsets struct {
	Op OffsetsOp
	// These fields identify the committer. Generation is the member epoch in groups with
	// broker-side assignment, and negative for a client that is not a member.
	Member, Instance string
	Generation       int32

	// Transaction is set for TxnOffsetCommit. If the transaction's coordinator challenges the
	// request, every offset gets TRANSACTION_BUSY and the response has the new Origin.Token.
	Transaction *Transaction
	Origin      Origin

	// Stable is OffsetFetch's require_stable. An offset gets TRANSACTION_BUSY if an open transaction
	// may still change it.
	Stable bool

	// Scan lets an OffsetsFetch first find the partitions that have an offset, as OffsetsFetchAll does. The
	// node's metadata must be current.
	Scan bool

	Offsets []GroupOffset
}

// GroupOffset is a group's offset in one partition.
type GroupOffset struct {
	Topic     *core.Topic
	Number    core.PartitionNumber
	Offset    int64 // -1 if none; a negative commit is lower (see offsetstate.State)
	LastEpoch int32
	Metadata  string

	// RejectCode is a Kafka error code if the coordinator rejected the item without asking the
	// partition.
	RejectCode int16
	// Code is the partition's response code.
	Code proto.Code
}

// ShareGroup is the body of RequestShareGroup and its response. It has the queue group state that
// any node may need to serve Kafka share consumers.
type ShareGroup struct {
	Group string
	// Member is the member whose Epoch is requested. Epoch is -1 if there is no such member.
	Member string
	Epoch  int64
	// Settings updates the settings whose fields are not negative. The response has the values in
	// effect.
	Settings ShareSettings
}

// ShareSettings are the options that native workers send in LEASE, and that Kafka stores with the
// group.
type ShareSettings struct {
	Earliest    int32 // 1 starts at the beginning of a partition, 0 at its end
	LeaseMillis int32 // 0 uses the topic's setting
}

// Keyless is the body of the response that rejects a batch for a compacted topic. It lists the
// indexes of the first records without a key. Kafka clients distinguish those records from the rest
// of the batch.
type Keyless []int32

// Lagging lists, by partition, the voters that the leader considers out of sync.
type Lagging map[core.PartitionID][]core.NodeID

// MetadataEpoch asks the metadata shard for an epoch that includes every change committed before
// the request. The response has the same type.
type MetadataEpoch struct{ Epoch uint64 }

// ConfirmLeaders asks the metadata shard for a topic that includes every change committed before the request. It
// fails unless all of the topic's leaders are running. The response is a *core.Topic, which may be nil.
type ConfirmLeaders struct{ Topic string }

package port

import (
	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/object"
)

// Partition is the state shared by all of a partition's components.
//
// Invariant: its replica has LogStartOffset <= HighWatermark <= LogEndOffset.
type Partition struct {
	Shard  *Shard
	ID     core.PartitionID
	Number core.PartitionNumber
	Topic  *core.Topic
	// Replica is the only way to the log. It has no log if the partition failed to open.
	Replica       replica.Replica
	Commits       CommitQueue
	Confirmations Confirmations
	// Transactions is nil until a transaction has used the partition.
	Transactions TransactionView
	// Demand is nil on a copy that has no read path.
	Demand ReadDemand
	// Manifest lists the partition's objects in the bucket. It is the newest committed one, even on a
	// serving copy, and nil if the partition has never been tiered. It is replaced, never modified.
	Manifest *object.Manifest
	// ArchiveHold is the first offset in the partition's archive that its restore points may need. It is 0
	// until this leader has uploaded one.
	ArchiveHold int64
	// Unavailable is the reason why the partition cannot serve, or nil.
	Unavailable error
	Retired     bool // it no longer serves; late completions must do nothing
	RetiredErr  *proto.Error
	Draining    bool // it or its leadership is about to move; see Drainer
	Leaving     bool // it is about to move to another shard, and takes no new readers
	Handover    HandoverPosition
	Follower    bool // it serves a follower's readers
	Unreadable  bool // a read has failed that another replica may be able to serve
	Stats       PartitionStats
	// AttributesEnd is an offset at and after which no batch has attributes.
	AttributesEnd core.Offset
	// CorruptUntil is the last recovered index if recovery skipped corrupt entries, and otherwise 0.
	CorruptUntil core.Index
	// PendingBytes is the size of the batches that are not acknowledged yet. AppendedBytes counts all
	// batches since startup, and tells waiting fetches how much has arrived.
	PendingBytes, AppendedBytes int64
	// Work is what CountWork has counted since the shard last measured its load.
	Work int64

	readBytes int   // in the current turn
	readTurn  int64 // the turn that readBytes counts
}

// ReadDemand reports whether clients are asking for a partition's messages.
type ReadDemand interface {
	// IdleNanos returns how long the partition has had no fetch or subscription.
	IdleNanos() int64
}

// HandoverPosition identifies the latest mail.MessageHandover that a leader has applied.
type HandoverPosition struct {
	epoch     core.LeaderEpoch
	requestID uint64
}

// Advance reports whether a message is newer than all earlier ones, and records it if so.
func (h *HandoverPosition) Advance(epoch core.LeaderEpoch, requestID uint64) bool {
	if epoch < h.epoch || epoch == h.epoch && requestID <= h.requestID {
		return false
	}
	h.epoch, h.requestID = epoch, requestID
	return true
}

// HighWatermark returns the offset below which records are durable enough to be read. Most readers
// stop earlier, at StableOffset.
func (p *Partition) HighWatermark() core.Offset {
	return p.Replica.HighWatermark(p.Topic.Config.Durability)
}

// LeaderEpoch returns the epoch of the next append.
func (p *Partition) LeaderEpoch() core.LeaderEpoch { return p.Replica.Epoch() }

// CheckServable returns an error if a request with the given leader epoch cannot be served. An
// epoch of
// -1 skips the epoch check.
func (p *Partition) CheckServable(epoch core.LeaderEpoch) *proto.Error {
	switch {
	case p.Retired:
		return p.RetiredErr
	case p.Shard.Stopping:
		return ErrShuttingDown
	case p.Unavailable != nil:
		return proto.CodePartitionUnavailable.Errorf("partition %d of topic %s is unavailable: %v",
			p.Number, p.TopicLabel(), p.Unavailable)
	}
	if current := p.LeaderEpoch(); epoch >= 0 && epoch != current {
		if epoch < current {
			err := proto.CodeFencedLeaderEpoch.Errorf("leader epoch %d is stale (the current epoch is %d): refresh the metadata",
				epoch, current)
			if p.Shard.Options.Cluster != nil && !p.Follower {
				err.Leader = p.Shard.LeaderHint(p.Shard.Options.Rules.Node, current)
			}
			return err
		}
		return proto.CodeUnknownLeaderEpoch.Errorf("leader epoch %d is newer than this node's epoch, %d: try again",
			epoch, current)
	}
	return nil
}

// LeaderHint returns the hint that sends a client to a node, or nil if the cluster has no such node.
func (s *Shard) LeaderHint(leader core.NodeID, epoch core.LeaderEpoch) *proto.LeaderHint {
	brokers := s.Ports.Members.Load().Brokers()
	if core.FindBroker(brokers, leader) == nil {
		return nil
	}
	return &proto.LeaderHint{NodeID: uint32(leader), LeaderEpoch: int32(epoch),
		Address: core.HintAddress(brokers, leader)}
}

// UnknownPartition returns the error for a deleted partition.
func UnknownPartition(id core.PartitionID) *proto.Error {
	return proto.CodeUnknownTopic.Errorf("the partition with ID %d no longer exists because its topic was deleted: refresh the metadata",
		id)
}

// TopicLabel names the partition's topic in error messages. It describes an internal schedule
// topic by the topic that users know.
func (p *Partition) TopicLabel() string {
	if target, ok := proto.ScheduledFor(p.Topic.Name); ok {
		return target + " (scheduled messages)"
	}
	return p.Topic.Name
}

package port

import (
	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
)

// Partition is what all that lives on a partition knows of it.
//
// Invariant: LogStartOffset <= HighWatermark <= LogEndOffset, of its replica.
type Partition struct {
	Shard   *Shard
	ID      core.PartitionID
	Number  core.PartitionNumber
	Topic   *core.Topic
	Log     *segment.Log // to read from; nil when unavailable
	Replica replica.Replica
	// Unavailable says why the partition cannot serve.
	Unavailable error
	Gone        bool // deleted, or led by another node: late completions find nobody
	WhyGone     *proto.Error
	Unreadable  bool // a read has failed that another replica may be able to serve
	Stats       PartitionStats
	// AttributesEnd is an offset from which on no batch has attributes.
	AttributesEnd core.Offset

	readBytes int   // in the current turn
	readTurn  int64 // the turn that readBytes counts
}

// HighWatermark is below which consumers may read.
func (p *Partition) HighWatermark() core.Offset {
	return p.Replica.HighWatermark(p.Topic.Config.Durability)
}

// LeaderEpoch is that of what is appended next.
func (p *Partition) LeaderEpoch() core.LeaderEpoch { return p.Replica.Epoch() }

// Servable says why a request cannot be served that believes in a leader epoch; -1 believes in
// none.
func (p *Partition) Servable(epoch core.LeaderEpoch) *proto.Error {
	switch {
	case p.Gone:
		return p.WhyGone
	case p.Shard.Stopping:
		return ErrShuttingDown
	case p.Unavailable != nil:
		return proto.CodePartitionUnavailable.Errorf("partition %d of topic %s is unavailable: %v",
			p.Number, p.TopicLabel(), p.Unavailable)
	}
	if current := p.LeaderEpoch(); epoch >= 0 && epoch != current {
		if epoch < current {
			return proto.CodeFencedLeaderEpoch.Errorf("leader epoch %d is stale (the current epoch is %d): refresh the metadata",
				epoch, current)
		}
		return proto.CodeUnknownLeaderEpoch.Errorf("leader epoch %d is newer than this node's epoch, %d: try again",
			epoch, current)
	}
	return nil
}

// UnknownPartition is the answer to who asks for a partition that was deleted.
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

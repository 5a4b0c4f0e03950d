package mail

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// GroupCommand is a consumer group command for the group's coordinator.
type GroupCommand struct {
	// Message is a *proto.XxxRequest of JOIN_GROUP, HEARTBEAT, LEAVE_GROUP, FENCE_GROUP,
	// LIST_GROUPS, DESCRIBE_GROUP or DELETE_GROUP.
	Message proto.Message
	// Kafka is set instead of Message for a Kafka client.
	Kafka *KafkaCommand
	// View is the reactor's newest View. The coordinator uses it to look up topics.
	View core.View
	// Host is the address that the client has connected from.
	Host string
	// Visible reports whether LIST_GROUPS may show a group. If it is nil, all groups are visible.
	Visible func(group string) bool
	// Readable limits the topics that the client's pattern matches. If it is nil, there is no limit.
	Readable TopicAccess
	// Moved asks for a Kafka listing of the groups that this node coordinated until a moment ago. It
	// goes to a partition that another node leads.
	Moved bool
	// Quota is nil unless the shard has to check the client's quota before it creates a group.
	Quota *Quota
	// OverQuota replaces the error for an exhausted quota, unless it is nil. The coordinator sets it.
	OverQuota *proto.Error
}

// TopicAccess is a client's permission to read topics. It is immutable and comparable.
type TopicAccess interface{ ReadsTopic(name string) bool }

// CreateGroupsTopic asks the metadata shard to create core.GroupsTopic.
type CreateGroupsTopic struct{}

// OffsetOp is the operation that a CommittedOffset requests.
type OffsetOp uint8

const (
	// OffsetRead reads the committed offset.
	OffsetRead OffsetOp = iota
	// OffsetOwn takes ownership of the partition with the given owner epoch.
	OffsetOwn
	// OffsetCommit commits an offset, OffsetSeek sets it.
	OffsetCommit
	OffsetSeek
	// OffsetDeadLetters carries DESCRIBE_DEAD_LETTERS or MARK_DEAD_LETTERS in Message. It is answered by
	// ResponseAdmin.
	OffsetDeadLetters
)

// CommittedOffset is one item of COMMIT_OFFSET or FETCH_OFFSETS.
type CommittedOffset struct {
	Op        OffsetOp
	Group     string
	Owner     int64
	Offset    int64
	LastEpoch int32
	Metadata  string
	// Deferrable says that nobody is waiting for an OffsetCommit, so it may wait for another commit.
	Deferrable bool
	// KeepFailed rejects an OffsetSeek that would drop a queue group's failed jobs.
	KeepFailed bool
	// Transaction is set for an OffsetCommit or OffsetDeadLetters that is part of a transaction.
	Transaction *Transaction
	Message     proto.Message
}

// CommittedOffsetState is the response to a CommittedOffset: the group's state in the partition.
type CommittedOffsetState struct {
	Topic     core.TopicID
	Number    core.PartitionNumber
	Owner     int64
	Offset    int64 // the committed offset, or -1 for none
	LastEpoch int32
	Metadata  string
	Time      int64 // of the commit, milliseconds; -1 none

	// NegativeCommit is the negative offset that a Kafka client has committed, or 0.
	NegativeCommit int64

	LogStartOffset, HighWatermark core.Offset
	// GapOffsets is how many of the offsets from Offset to HighWatermark do not count as lag.
	GapOffsets core.Offset

	// Err is set if ownership was taken but the log no longer contains the offset.
	Err *proto.Error
}

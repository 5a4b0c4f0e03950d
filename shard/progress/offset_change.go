package progress

import (
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// ChangeKind says why a coordinator sets an offset.
type ChangeKind uint8

const (
	// MemberCommit is a consumer's commit.
	MemberCommit ChangeKind = iota
	// OffsetReset resets or deletes a consumer group's offset.
	OffsetReset
	// QueueReset resets or deletes a queue group's offset.
	QueueReset
	// CommitBeforeLoss is a commit that the coordinator accepted before the partition lost history. The offset may
	// now belong to a message that the group has not seen, so the partition may lower it.
	CommitBeforeLoss
	// PartitionAdded says that the group had an offset in the topic before the partition existed. It comes from
	// an older partition.
	PartitionAdded
)

// OffsetChange is the body of mail.MessageSetOffset.
type OffsetChange struct {
	Kind      ChangeKind
	Offset    int64
	LastEpoch int32 // -1 if unknown; only a MemberCommit has one
	Metadata  string
	// CommittedIn is the partition's leader epoch at the time of a CommitBeforeLoss.
	CommittedIn core.LeaderEpoch
}

// A change is encoded like an offset. The kinds that have no last epoch send one of these values in its place.
const (
	encodedQueueReset       = -2
	encodedOffsetReset      = -3
	encodedCommitBeforeLoss = -4 // minus OffsetChange.CommittedIn
	encodedPartitionAdded   = math.MinInt32
)

// Body encodes the change.
func (c OffsetChange) Body() []byte {
	field := c.LastEpoch
	switch c.Kind {
	case QueueReset:
		field = encodedQueueReset
	case OffsetReset:
		field = encodedOffsetReset
	case PartitionAdded:
		field = encodedPartitionAdded
	case CommitBeforeLoss:
		field = encodedCommitBeforeLoss - int32(c.CommittedIn)
	}
	return AppendOffset(c.Offset, field, c.Metadata)
}

func parseOffsetChange(body []byte) (OffsetChange, proto.Code) {
	offset, field, metadata, code := ParseOffset(body)
	c := OffsetChange{Offset: offset, LastEpoch: max(field, -1), Metadata: metadata}
	switch {
	case field == encodedQueueReset:
		c.Kind = QueueReset
	case field == encodedOffsetReset:
		c.Kind = OffsetReset
	case field == encodedPartitionAdded:
		c.Kind = PartitionAdded
	case field <= encodedCommitBeforeLoss:
		c.Kind, c.CommittedIn = CommitBeforeLoss, core.LeaderEpoch(encodedCommitBeforeLoss-field)
	}
	return c, code
}

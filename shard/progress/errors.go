package progress

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
)

var (
	// ErrNoTransactions means that this node's metadata is missing or out of date.
	ErrNoTransactions = &proto.Error{Code: proto.CodePartitionUnavailable,
		Text: "this node does not know of any transactions yet: try again"}
	errIntentsOpen = &proto.Error{Code: proto.CodePartitionUnavailable,
		Text: "an open transaction has committed offsets or acked jobs for the group in this partition: try again when it has ended"}
	ErrLeasesEnded = &proto.Error{Code: proto.CodeLeaseLost,
		Text: "the group's offsets were reset or the group was deleted, which ended all of its leases"}
	ErrOverloaded = port.Overloaded("too many offset commits for this partition are waiting for the disk")
)

// StaleOwner returns the error for a request whose owner epoch is not the current one.
func StaleOwner(group string, p *port.Partition, epoch, owner int64) *proto.Error {
	if owner < epoch {
		return proto.CodeStaleEpoch.Errorf("group %s, partition %d of topic %s: the partition has not been claimed with owner epoch %d, so nothing was changed. Claim the partition with FETCH_OFFSETS first; if you already did, the group has since been deleted",
			core.Quote(group), p.Number, p.Topic.Name, epoch)
	}
	return proto.CodeStaleEpoch.Errorf("group %s, partition %d of topic %s: the partition was reassigned (epoch %d was replaced by epoch %d); nothing was changed",
		core.Quote(group), p.Number, p.Topic.Name, epoch, owner)
}

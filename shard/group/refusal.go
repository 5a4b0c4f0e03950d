package group

import (
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
)

var (
	errGroupBeingDeleted = &proto.Error{Code: proto.CodePartitionUnavailable,
		Text: "the group is being deleted: try again in a moment"}
	errDeposedCoordinator = &proto.Error{Code: proto.CodePartitionUnavailable,
		Text: "this node is no longer the group's coordinator (the member's assignment is newer than this node's): look up the coordinator again"}
	ErrGroupsTopic = &proto.Error{Code: proto.CodeInvalidRequest,
		Text: fmt.Sprintf("topic %s is internal and cannot be used for messages", core.GroupsTopic)}
	// Reactors refuse transactions until the feature level is finalized, so a shard that sees one
	// earlier has outdated metadata.
	errNoTransactions = &proto.Error{Code: proto.CodePartitionUnavailable,
		Text: "this node does not know of any transactions yet: try again, and check that pulsectl upgrade finalize has been run"}
	errIntentsOpen = &proto.Error{Code: proto.CodePartitionUnavailable,
		Text: "the group's offset in this partition is part of a transaction that has not ended: try again"}
	ErrLeasesEnded = &proto.Error{Code: proto.CodeLeaseLost,
		Text: "the group's offsets were reset or the group was deleted, which ended all of its leases"}
	errOverloadedGroups = port.Overloaded("too many group requests are waiting for the disk")
	ErrOverloadedCursor = port.Overloaded("too many offset commits for this partition are waiting for the disk")
)

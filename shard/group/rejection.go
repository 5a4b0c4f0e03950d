package group

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
)

var (
	errGroupBeingDeleted = &proto.Error{Code: proto.CodePartitionUnavailable,
		Text: "the group is being deleted: try again in a moment"}
	errDeposedCoordinator = &proto.Error{Code: proto.CodePartitionUnavailable,
		Text: "this node is no longer the group's coordinator (the member's assignment is newer than this node's): look up the coordinator again"}
	errOverloadedGroups = port.Overloaded("too many group requests are waiting for the disk")
)

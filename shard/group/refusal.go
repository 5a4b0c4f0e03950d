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
		Text: "the member has a newer assignment than this node knows: ask who coordinates the group now"}
	ErrGroupsTopic = &proto.Error{Code: proto.CodeInvalidRequest,
		Text: fmt.Sprintf("topic %s is the broker's own and holds no records", core.GroupsTopic)}
	errOverloadedGroups = port.Overloaded("too many commands about groups wait for the disk")
	ErrOverloadedCursor = port.Overloaded("too many commits of this partition wait for the disk")
)

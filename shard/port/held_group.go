package port

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// HeldGroup returns the error for a group that must wait for a topic's promotion. All clients retry its code.
func HeldGroup(group string, topic *core.Topic) *proto.Error {
	return proto.CodePartitionUnavailable.Errorf("topic %s is a mirror, and group %s is copied from its source: the group starts here after pulsectl mirror promote",
		topic.Name, core.Quote(group))
}

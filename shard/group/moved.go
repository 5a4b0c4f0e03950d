package group

import (
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// movedTime is how long a former coordinator still lists its groups for Kafka clients. They ask each
// node once, so they may ask the new coordinator before a move and the old one after it.
const movedTime = int64(2 * time.Second)

// movedGroups are the groups of a partition whose coordinator has stopped.
type movedGroups struct {
	listing []kmsg.ListGroupsResponseGroup
	until   int64 // monotonic
}

// rememberGroups keeps the listing of a coordinator that stops.
func (c *Coordinator) rememberGroups() {
	m := c.groups
	if m.forgetMoved(); m.moved == nil {
		m.moved = map[core.PartitionID]movedGroups{}
	}
	if len(c.sorted) > 0 {
		m.moved[c.partition.ID] = movedGroups{c.kafkaListings(), m.Now + movedTime}
	}
}

func (m *Shard) forgetMoved() {
	maps.DeleteFunc(m.moved, func(_ core.PartitionID, g movedGroups) bool { return g.until <= m.Now })
}

// ListMoved responds to a mail.GroupCommand that has Moved set, and reports whether the request is one.
func (m *Shard) ListMoved(r *mail.Request) bool {
	command, ok := r.Body.(*mail.GroupCommand)
	if !ok || !command.Moved {
		return false
	}
	m.forgetMoved()
	m.Reply(r, filterListing(m.moved[r.Partition].listing, command.Kafka.Request.(*kmsg.ListGroupsRequest)))
	return true
}

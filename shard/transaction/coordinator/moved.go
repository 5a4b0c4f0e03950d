package coordinator

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// movedTime is how long a former coordinator still lists its IDs for Kafka clients. They ask each node
// once, so they may ask the new coordinator before a move and the old one after it.
const movedTime = int64(2 * time.Second)

// moved is a coordinator that has stopped within the last movedTime.
type moved struct {
	*Coordinator
	timer port.Timer
}

// keepListing keeps the IDs of a coordinator that stops, instead of those of its predecessor.
func (c *Coordinator) keepListing() {
	m := c.shard
	if i := slices.IndexFunc(m.moved, func(old *moved) bool { return old.partition.ID == c.partition.ID }); i >= 0 {
		m.moved[i].Expire()
	}
	if len(c.sorted) > 0 {
		former := &moved{Coordinator: c}
		m.moved = append(m.moved, former)
		m.Wheel.Arm(&former.timer, former, m.Now+movedTime)
	}
}

// Expire releases the coordinator.
func (former *moved) Expire() {
	m := former.shard
	m.Wheel.Disarm(&former.timer)
	m.moved = slices.DeleteFunc(m.moved, func(other *moved) bool { return other == former })
}

// ListMoved responds to a mail.TransactionCommand that has Moved set, and reports whether the request
// is one.
func (m *Shard) ListMoved(r *mail.Request) bool {
	command := r.Body.(*mail.TransactionCommand)
	if !command.Moved {
		return false
	}
	var result mail.TransactionResult
	for _, former := range m.moved {
		if former.partition.ID == r.Partition {
			result = former.page(command)
		}
	}
	for _, c := range m.serving { // a reactor can learn of the move before this shard does
		if c.partition.ID == r.Partition {
			result = c.page(command)
		}
	}
	m.Reply(r, &result)
	return true
}

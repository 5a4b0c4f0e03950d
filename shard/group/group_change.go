package group

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/shard/ledger"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Commands, timeouts and metadata updates change a group. This file handles the consequences,
// including making the change durable.

// topicVisitsMax limits the work for new assignments at one time. Each visits all of the group's topics.
const topicVisitsMax = 16 << 10

// Changed must be called after a group may have changed. It schedules the record to be stored,
// sends new assignments to waiting members, and arms the next deadline.
func (c *Coordinator) Changed(e *groupState) {
	m := c.shard()
	c.reportLimit(e)
	if e.Dirty && c.ByName[e.Name] == e {
		if e.classic != nil && len(e.Members) > 0 {
			e.classic.outline = e.wide && !e.mayStoreWide || e.fullSize() > c.recordRoom(e)
		}
		before := c.memory()
		c.updateSize(e)
		m.Ledger.Add(ledger.Groups, c.memory()-before)
	}
	if e.Dirty && !e.dirty {
		c.store(e)
	}
	if settled := e.Stable(); settled && e.rebalancingSince != 0 {
		m.Counts.Rebalances++
		m.Counts.RebalanceNanos += m.Now - e.rebalancingSince
		e.rebalancingSince = 0
	} else if !settled && e.rebalancingSince == 0 {
		e.rebalancingSince = max(1, m.Now)
	}
	if c.ByName[e.Name] == e {
		c.count(e)
	}
	if len(e.heartbeats) > 0 {
		var due []*heartbeat
		for _, b := range e.heartbeats {
			if b.membershipEnded() || b.member.Version != b.applied {
				due = append(due, b)
			}
		}
		slices.SortFunc(due, func(a, b *heartbeat) int { // keep map order out of the output
			if a.request.Received != b.request.Received {
				return int(max(-1, min(1, a.request.Received-b.request.Received)))
			}
			return slices.Compare([]byte(a.member.ID), []byte(b.member.ID))
		})
		atOnce := 1 + topicVisitsMax/max(1, len(e.Topics))
		for i, b := range due {
			if i < atOnce || b.membershipEnded() {
				b.end()
			} else {
				m.Wheel.Arm(&b.timer, b, m.Now+int64(i/atOnce-1)*port.TimerSlack)
			}
		}
	}
	e.sendClassicReplies()
	c.schedule(e)
}

func (c *Coordinator) schedule(e *groupState) {
	if at, ok := e.Deadline(); ok {
		c.shard().Wheel.Arm(&e.timer, e, at)
	} else {
		c.shard().Wheel.Disarm(&e.timer)
	}
}

// pauseNanos is how late a member's timer may fire and still remove the member. A longer delay
// means that this process was paused and could not receive heartbeats.
const pauseNanos = int64(time.Second)

// Expire removes members that timed out.
func (e *groupState) Expire() {
	c := e.coordinator
	m := c.shard()
	if at, ok := e.Deadline(); ok && m.Now-at > pauseNanos {
		e.ResetTimeouts(m.Now)
	}
	e.Group.Expire(c.stampMillis(), m.Now)
	c.Changed(e)
}

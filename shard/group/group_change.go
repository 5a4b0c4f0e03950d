package group

import (
	"time"

	"github.com/pulsemq/pulsemq/shard/ledger"
)

// Commands, timeouts and metadata updates change a group. This file handles the consequences,
// including making the change durable.

// Changed must be called after a group may have changed. It schedules the record to be stored,
// sends new assignments to waiting members, and arms the next deadline.
func (c *Coordinator) Changed(e *groupState) {
	m := c.shard()
	c.reportLimit(e)
	if e.Dirty && c.ByName[e.Name] == e {
		if e.classic != nil && len(e.Members) > 0 {
			e.classic.outline = e.fullSize() > c.recordRoom(e)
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
	e.endHeartbeats()
	e.sendClassicReplies()
	if e.classic != nil {
		e.expiresAt = e.Deadline()
	}
	c.schedule(e)
}

func (c *Coordinator) schedule(e *groupState) {
	if e.expiresAt != 0 {
		c.shard().Wheel.Arm(&e.timer, e, e.expiresAt)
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
	if e.expiresAt = e.Deadline(); e.expiresAt == 0 || !m.Wheel.Passed(e.expiresAt) { // heartbeats have postponed it
		c.schedule(e)
		return
	}
	if m.Now-e.expiresAt > pauseNanos {
		e.ResetTimeouts(m.Now)
	}
	e.Group.Expire(c.stampMillis(), m.Now)
	e.expiresAt = e.Deadline()
	c.Changed(e)
}

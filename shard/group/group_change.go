package group

import (
	"slices"
	"time"
)

// Commands, timeouts and metadata updates change a group. This file handles the consequences,
// including making the change durable.

// Changed must be called after a group may have changed. It schedules the record to be stored,
// sends new assignments to waiting members, and arms the next deadline.
func (c *Coordinator) Changed(e *coordinated) {
	m := c.shard()
	if e.Dirty && c.ByName[e.Name] == e {
		c.weigh(e)
	}
	if e.Dirty && !e.dirty {
		e.dirty = true
		c.dirty = append(c.dirty, e)
		c.list()
	}
	if settled := e.Settled(); settled && e.movingSince != 0 {
		m.Counts.Rebalances++
		m.Counts.RebalanceNanos += m.Now - e.movingSince
		e.movingSince = 0
	} else if !settled && e.movingSince == 0 {
		e.movingSince = max(1, m.Now)
	}
	if c.ByName[e.Name] == e {
		c.count(e)
	}
	if len(e.beats) > 0 {
		var due []*heartbeat
		for _, b := range e.beats {
			if b.over() || b.member.Version != b.applied {
				due = append(due, b)
			}
		}
		slices.SortFunc(due, func(a, b *heartbeat) int { // keep map order out of the output
			if a.request.Received != b.request.Received {
				return int(max(-1, min(1, a.request.Received-b.request.Received)))
			}
			return slices.Compare([]byte(a.member.ID), []byte(b.member.ID))
		})
		for _, b := range due {
			b.end()
		}
	}
	e.sendClassicReplies()
	c.schedule(e)
}

func (c *Coordinator) schedule(e *coordinated) {
	if at, ok := e.Deadline(); ok {
		c.shard().Wheel.Arm(&e.timer, e, at)
	} else {
		c.shard().Wheel.Disarm(&e.timer)
	}
}

// pauseNanos is how late a deadline may be noticed and still count. A longer delay means that this
// process was paused and could not receive heartbeats.
const pauseNanos = int64(time.Second)

// Expire removes members that timed out.
func (e *coordinated) Expire() {
	c := e.coordinator
	m := c.shard()
	if at, ok := e.Deadline(); ok && m.Now-at > pauseNanos {
		e.Postpone(m.Now)
	}
	e.Group.Expire(c.stampMillis(), m.Now)
	c.Changed(e)
}

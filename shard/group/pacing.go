package group

import (
	"time"

	"github.com/pulsemq/pulsemq/shard/port"
)

// Each change stores a group's whole record, and a rebalance of a large group has thousands of changes.
// Large records are therefore stored at a limited rate, and the changes in between share a write.
const (
	pacedBytesMin       = 32 << 10
	pacedBytesPerSecond = 4 << 20
	pacedBurstTime      = int64(2 * time.Second)
)

// pacer delays a group's next record. While its timer is armed, the group is Dirty and has members.
type pacer struct {
	group   *groupState
	timer   port.Timer
	paidAt  int64         // monotonic time at which the rate covers all earlier records
	replies []*groupReply // they count toward groupRepliesMax
}

// pace counts a record that has been appended.
func (e *groupState) pace(now int64) {
	if len(e.record) < pacedBytesMin {
		return
	}
	if e.pacer == nil {
		e.pacer = &pacer{group: e}
	}
	e.pacer.paidAt = max(e.pacer.paidAt, now) + int64(len(e.record))*int64(time.Second)/pacedBytesPerSecond
}

// store schedules the record of a group that has changed.
func (c *Coordinator) store(e *groupState) {
	if p, m := e.pacer, c.shard(); p != nil && len(e.Members) > 0 && m.Now < p.paidAt-pacedBurstTime {
		m.Wheel.Arm(&p.timer, p, p.paidAt-pacedBurstTime)
		return
	}
	c.endDelay(e)
	e.dirty = true
	c.dirty = append(c.dirty, e)
	c.scheduleFlush()
}

// endDelay treats the responses that waited for a delayed record as those of this turn.
func (c *Coordinator) endDelay(e *groupState) {
	if p := e.pacer; p != nil {
		c.shard().Wheel.Disarm(&p.timer)
		c.delayedReplies -= len(p.replies)
		c.newReplies, p.replies = append(c.newReplies, p.replies...), nil
	}
}

// Expire stores the delayed record.
func (p *pacer) Expire() { p.group.coordinator.store(p.group) }

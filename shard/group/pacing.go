package group

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Each change stores a group's whole record, and a rebalance of a large group has thousands of changes.
// A group therefore has one record in flight, and large records are stored at a limited rate. The changes in
// between share a write.
const (
	pacedBytesMin       = 32 << 10
	pacedBytesPerSecond = 4 << 20
	pacedBurstTime      = int64(2 * time.Second)
)

// pacer delays a group's next record. While it does, the group is Dirty and has members.
type pacer struct {
	group   *groupState
	timer   port.Timer
	paidAt  int64         // monotonic time at which the rate covers all earlier records
	replies []*groupReply // they count toward groupRepliesMax

	awaitsCommit bool // of the previous record
}

func (p *pacer) delaying() bool { return p != nil && (p.awaitsCommit || p.timer.Armed) }

func (e *groupState) openPacer() *pacer {
	if e.pacer == nil {
		e.pacer = &pacer{group: e}
	}
	return e.pacer
}

// pace counts a record that has been appended.
func (e *groupState) pace(now int64) {
	if len(e.record) < pacedBytesMin {
		return
	}
	p := e.openPacer()
	p.paidAt = max(p.paidAt, now) + int64(len(e.record))*int64(time.Second)/pacedBytesPerSecond
}

// store schedules the record of a group that has changed.
func (c *Coordinator) store(e *groupState) {
	if p, m := e.pacer, c.shard(); p != nil && len(e.Members) > 0 && m.Now < p.paidAt-pacedBurstTime {
		m.Wheel.Arm(&p.timer, p, p.paidAt-pacedBurstTime)
		return
	}
	if len(e.Members) > 0 && e.recordIndex > c.partition.Replica.CommittedIndex(core.DurabilitySync) {
		if p := e.openPacer(); !p.awaitsCommit {
			p.awaitsCommit = true
			c.partition.Commits.Wait(e.recordIndex, port.CommitDurable, p)
		}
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
		p.awaitsCommit = false
		c.delayedReplies -= len(p.replies)
		c.newReplies, p.replies = append(c.newReplies, p.replies...), nil
	}
}

// Expire stores the delayed record.
func (p *pacer) Expire() { p.group.coordinator.store(p.group) }

// Committed stores the delayed record, unless the delay has ended already.
func (p *pacer) Committed() {
	if p.awaitsCommit {
		p.awaitsCommit = false
		p.group.coordinator.store(p.group)
	}
}

// Failed does nothing, because Coordinator.Stop fails the responses.
func (p *pacer) Failed(*proto.Error) {}

// Drained implements port.Drainer. A delayed record is appended only in the flush that follows its predecessor's commit.
func (c *Coordinator) Drained() bool { return !c.flushScheduled }

// LogAdvanced implements port.Drainer.
func (c *Coordinator) LogAdvanced() {}

package shard

import (
	"github.com/pulsemq/pulsemq/core"
)

// What the loop calls in each turn.

// Complete hands an ended disk operation to its owner.
func (m *Machine) Complete(op *core.DiskOp) { op.Owner.Complete(op) }

// JobDone hands an ended job back to who submitted it.
func (m *Machine) JobDone(job core.Job) { job.Done() }

// storeTickNanos is how often a busy shard lets the store look at its logs: it
// goes through hundreds of them, and its shortest interval is a millisecond.
const storeTickNanos = 1_000_000

// Tick reads the clock once and lets time pass.
func (m *Machine) Tick() {
	m.ReadClock()
	m.Wheel.Advance(m.Now)
	if m.requests == 0 || m.Now-m.ticked >= storeTickNanos {
		m.ticked = m.Now
		m.Store.Tick(m.Now)
	}
	m.requests = 0
	if m.ids.inUse.Load() && m.Now >= m.ids.sweepAt {
		m.sweepIDs()
	}
}

// sweepIDs has all partitions forget the ids of old messages, and counts the others.
func (m *Machine) sweepIDs() {
	m.ids.sweepAt = m.Now + idSweepEvery
	m.ids.held.Reset()
	for _, p := range m.partitions {
		p.ids.sweep()
	}
	if m.replicas != nil {
		for _, r := range m.replicas.byID {
			r.applied.ids.sweep()
		}
	}
	m.ids.inUse.Store(m.ids.held.Total() > 0)
}

// Flush ends a turn: what advanced is answered, what can be read is read, what
// was appended goes to the disk, and answers go out.
func (m *Machine) Flush() {
	m.BeginTurn()
	m.advance()
	m.runReads()
	m.queues.RunDeadLetterWriters()
	m.schedules.Run()
	if m.admin != nil {
		m.admin.run()
	}
	m.groups.CheckClaims()
	m.ReceiveOwn(m.Message)
	m.groups.FlushCursors()
	m.groups.FlushGroups()
	runDelays(&m.delaying) // behind all others that append: it leaves no room
	m.Store.Flush(m.Now)
	m.advance()
	m.SendWaiting()
	if m.fatal == nil {
		m.fatal = m.Store.Err()
	}
}

// runReads serves fetches and pushes within the turn's share of bytes.
func (m *Machine) runReads() {
	m.BeginReads()
	m.queues.FollowSettings()
	for n := m.stalled.Len(); n > 0; n-- {
		m.stalled.Pop().runHeld()
	}
	m.Resume(m.MayReadMore)
	m.fetches.run(m.MayReadMore)
	m.subscriptions.pushable.Serve(m.MayReadMore)
	m.queues.Leasable.Serve(m.MayReadMore)
}

// Busy reports whether the next turn has work that no ring and no completion
// will announce, so that the loop must not park.
func (m *Machine) Busy() bool {
	if m.fetches.runnable.Len() > 0 || m.subscriptions.pushable.Len() > 0 || m.moved.Len() > 0 ||
		m.stalled.Len() > 0 || m.Store.Due() || m.schedules.Busy() ||
		m.MessagesWait() || m.MemoryFits() || m.groups.Busy() || m.queues.Busy() {
		return true
	}
	return m.AnswersWait() || m.admin != nil && m.admin.busy() ||
		m.replicas != nil && m.replicas.busy()
}

// Wait is how long the loop may park, in nanoseconds, at most limit.
func (m *Machine) Wait(limit int64) int64 { return m.Wheel.Wait(m.Ports.Clock.Monotonic(), limit) }

// Quiet says that the machine does without turns for a while: the store does, and nothing
// waits for it to take what it has refused.
func (m *Machine) Quiet() bool {
	return m.groups.Quiet() && m.Store.Quiet()
}

// Err is why the process must end; nil while all is well.
func (m *Machine) Err() error { return m.fatal }

// advance answers what the logs that advanced allow, until nothing moves.
func (m *Machine) advance() {
	if m.replicas != nil {
		m.replicas.flush()
	}
	for m.moved.Len() > 0 {
		p := m.moved.Pop()
		p.moved = false
		if !p.Gone && p.Log != nil { // a log tells of its recovery before it is handed over
			p.advance()
		}
	}
}

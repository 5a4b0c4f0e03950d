package shard

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/transaction/coordinator"
)

// This file holds the methods that the loop calls in each turn.

// Complete passes a finished disk operation to its owner.
func (m *Machine) Complete(op *core.DiskOp) { op.Owner.Complete(op) }

// JobDone passes a finished job back to its submitter.
func (m *Machine) JobDone(job core.Job) { job.Done() }

// storeTickNanos is how often a busy shard ticks the store. The store's shortest interval is a
// millisecond.
const storeTickNanos = 1_000_000

// Tick reads the clock once and fires due timers.
func (m *Machine) Tick() {
	m.ReadClock()
	m.Wheel.Advance(m.Now)
	if m.requests == 0 || m.Now-m.storeTickedAt >= storeTickNanos {
		m.storeTickedAt = m.Now
		m.Store.Tick(m.Now)
	}
	m.requests = 0
	if m.ids.inUse.Load() && m.Now >= m.ids.sweepAt {
		m.sweepIDs()
	}
}

// sweepIDs expires old deduplication IDs in all partitions and recounts the remaining ones. It
// reports their memory to the pool, together with that of the transactional IDs.
func (m *Machine) sweepIDs() {
	m.ids.sweepAt = m.Now + idSweepInterval
	m.ids.usage.Reset()
	transactional, coordinates := 0, false
	sweep := func(s *partitionState) {
		s.ids.sweep()
		if c := existing[*coordinator.Coordinator](s); c != nil {
			transactional, coordinates = transactional+c.IDMemory(), true
		}
	}
	for _, p := range m.partitions {
		sweep(&p.partitionState)
	}
	for _, r := range m.replicas.byID {
		sweep(r.applied)
	}
	m.ids.inUse.Store(m.ids.usage.Total() > 0 || coordinates)
	m.Options.IDLoan.Use(m.ids.usage.Total()*idMemoryBytes + transactional)
}

// Flush ends a turn: it completes requests whose logs have advanced, runs reads, submits appends to
// the disk and sends responses.
func (m *Machine) Flush() {
	m.BeginTurn()
	m.advance()
	m.runReads()
	m.coordinators.SendMarkers()
	m.queues.RunDeadLetterWriters()
	m.schedules.Run()
	if m.metadata != nil {
		m.metadata.Run()
	}
	m.progress.CheckClaims()
	m.ReceiveLoopback(m.Message)
	m.queues.Flush()
	m.progress.Flush()
	if m.intents.Busy() { // a coordinator on this shard logs the joins with the same fsync as their writes
		m.intents.Flush()
		m.ReceiveLoopback(m.Message)
	}
	m.groups.FlushGroups()
	m.coordinators.Flush()
	m.remote.Run()
	runDelays(&m.delaying) // after all other appends, because it uses up the free memory
	m.intents.Flush()
	m.Store.Flush(m.Now)
	m.advance()
	m.SendPending()
	if m.fatal == nil {
		m.fatal = m.Store.Err()
	}
}

// runReads serves fetches and pushes within the turn's read budget.
func (m *Machine) runReads() {
	m.BeginReads()
	m.queues.RefreshSettings()
	for n := m.awaitingWorker.Len(); n > 0; n-- {
		m.awaitingWorker.Pop().runHeld()
	}
	m.ResumeReaders(m.MayReadMore)
	m.fetches.run(m.MayReadMore)
	m.subscriptions.pushable.Serve(m.MayReadMore)
	m.queues.Leasable.Serve(m.MayReadMore)
}

// Busy reports whether the machine has work left for the next turn. No incoming request or disk
// completion would wake the loop for that work, so the loop must not park.
func (m *Machine) Busy() bool {
	if m.fetches.runnable.Len() > 0 || m.subscriptions.pushable.Len() > 0 || m.advanced.Len() > 0 ||
		m.awaitingWorker.Len() > 0 || m.Store.HasPendingCallbacks() || m.schedules.Busy() ||
		m.HasPendingMessages() || m.CanResumeReader() || m.progress.Busy() || m.queues.Busy() {
		return true
	}
	return m.HasPendingAnswers() || m.metadata != nil && m.metadata.Busy() ||
		m.intents.Busy() || m.coordinators.Busy() || m.remote.Busy() ||
		m.clustered() && m.replicas.busy()
}

// ParkTimeout is how long the loop may park, in nanoseconds, at most limit.
func (m *Machine) ParkTimeout(limit int64) int64 {
	now := m.Ports.Clock.Monotonic()
	return min(m.Wheel.Wait(now, limit), max(m.Store.FlushDue(), now)-now)
}

// Idle reports whether the machine can go without turns for a while: the store is quiet, and no
// write that it rejected is waiting to be retried.
func (m *Machine) Idle() bool {
	return m.groups.Idle() && m.queues.Idle() && m.progress.Idle() &&
		m.intents.Idle() && m.coordinators.Idle() && m.Store.Quiet()
}

// Err returns the fatal error that must end the process, or nil.
func (m *Machine) Err() error { return m.fatal }

// advance processes the partitions whose logs have advanced, until none is left.
func (m *Machine) advance() {
	if m.clustered() {
		m.replicas.flush()
	}
	for m.advanced.Len() > 0 {
		p := m.advanced.Pop()
		p.advanceQueued = false
		if !p.Retired && p.Log != nil { // a recovering log calls Advanced before it is attached
			p.advance()
		}
	}
}

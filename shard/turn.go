package shard

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
)

// This file holds the methods that the loop calls in each turn.

// Complete passes a finished disk operation to its owner.
func (m *Machine) Complete(op *core.DiskOp) { m.Store.Complete(op) }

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
	m.tickMemory()
	m.meter.tick()
}

// Flush ends a turn: it completes requests whose logs have advanced, runs reads, submits appends to
// the disk and sends responses.
func (m *Machine) Flush() {
	m.BeginTurn()
	for m.postponed.Len() > 0 {
		p := m.postponed.Pop()
		p.advancePostponed = false
		p.Advanced(p.Log)
	}
	m.advance()
	m.ContinueSlices()
	m.runReads()
	m.registry.run(port.Sends)
	m.ReceiveLoopback(m.Message)
	m.registry.run(port.Appends)
	m.registry.run(port.LateAppends)
	runDelays(&m.delaying) // after all other appends, because it uses up the free memory
	m.registry.run(port.BeforeSubmit)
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
	m.registry.run(port.BeforeReads)
	for n := m.checks.awaitingWorker.Len(); n > 0; n-- {
		m.checks.awaitingWorker.Pop().runParked()
	}
	m.ResumeReaders(m.MayReadMore)
	m.RenewReadSlice()
	m.reads.Run()
	m.RenewReadSlice()
	m.registry.run(port.Reads)
}

// Busy reports whether the machine has work left for the next turn. No incoming request or disk
// completion would wake the loop for that work, so the loop must not park.
func (m *Machine) Busy() bool {
	for _, busy := range m.registry.busy {
		if busy() {
			return true
		}
	}
	return m.census.busy() || m.meter.walking || m.reads.Busy() || m.CanResumeReader() || m.HasUnfinishedSlices() ||
		m.advanced.Len()+m.postponed.Len() > 0 || m.checks.awaitingWorker.Len() > 0 || m.Store.HasPendingCallbacks() ||
		m.HasPendingMessages() || m.HasPendingResponses() || m.clustered() && m.replicas.busy()
}

// ParkTimeout is how long the loop may park, in nanoseconds, at most limit.
func (m *Machine) ParkTimeout(limit int64) int64 {
	now := m.Ports.Clock.Monotonic()
	due := min(m.Store.FlushDue(), m.queues.FlushDue(), m.progress.FlushDue())
	return min(m.Wheel.Wait(now, limit), max(due, now)-now)
}

// Idle reports whether the machine can go without turns for a while: the store is quiet, and no
// write that it rejected is waiting to be retried.
func (m *Machine) Idle() bool {
	for _, idle := range m.registry.idle {
		if !idle() {
			return false
		}
	}
	return m.Store.Quiet()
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
	if len(m.replicas.transferring) > 0 {
		m.replicas.advanceTransfers()
	}
}

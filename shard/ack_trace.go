package shard

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
)

// AckTrace says when a produce passed each step on the way to its response. The times are monotonic.
type AckTrace struct {
	Partition          *port.Partition
	NextOffset         core.Offset // after the batch
	Received, Appended int64
	// Stored is when this node had stored the batch and began to wait only for other replicas. It is 0
	// if that never happened.
	Stored   int64
	Held     bool // the shard did not append the batch as soon as it took the request
	TimedOut bool
}

// ackTraces keeps the trace of each turn's slowest response, so that the loop can explain it after
// the responses have left (ADR 28).
type ackTraces struct {
	slowest    AckTrace // Partition is nil if there is none
	receiving  bool     // Receive is handling a produce
	appendedAt int64    // monotonic, of the newest produce
}

// finish is called when a produce is acknowledged or times out.
func (t *ackTraces) finish(p *port.Partition, a *ack, timedOut bool) {
	if a.traced && (t.slowest.Partition == nil || a.Received < t.slowest.Received) {
		t.slowest = AckTrace{Partition: p, NextOffset: a.nextOffset, Received: a.Received,
			Appended: a.Appended, Stored: a.storedAt, Held: a.held, TimedOut: timedOut}
	}
	a.traced = false
}

// TakeSlowestAck returns the oldest produce that was acknowledged or timed out since the last call.
// The trace is valid until the next turn, and its Partition is nil if there was no such produce.
func (m *Machine) TakeSlowestAck() AckTrace {
	trace := m.traces.slowest
	m.traces.slowest.Partition = nil
	return trace
}

// LastProduceAt returns the monotonic time when a produce was last appended, or 0 before the first.
func (m *Machine) LastProduceAt() int64 { return m.traces.appendedAt }

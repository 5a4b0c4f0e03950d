package remote

import (
	"container/list"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// exportsMax limits the objects and restore points that a shard builds at a time, so that the
	// workers remain available for state files.
	exportsMax = 2
	// sweepsMax limits a shard's sweeps of each kind. A sweep holds the names of a partition's objects.
	sweepsMax = 4
)

// budget is what a shard's sessions take turns at. No cycle of waiting can form: a saved state may
// wait for buffers, but buffers wait only for the bucket.
type budget struct {
	bufferBytes int64 // of objects and restore points that are being built or uploaded
	stateBytes  int64 // of the saved states
	exports     int

	forBuffers, forState waitQueue
	// Requested sweeps download whole partitions, so the others don't queue behind them.
	sweeps, verifications sweepBudget
}

type sweepBudget struct {
	waitQueue
	running int
}

// waitQueue is a first-come, first-served queue of sessions. A session asks again in each of its
// steps, and loses its position if it doesn't.
type waitQueue struct{ waiting list.List }

// waitPosition is a session's position in a wait queue.
type waitPosition struct {
	element *list.Element
	asked   bool // in the current step
}

// admit reports whether a session may proceed: there is room, and nobody is ahead of it.
func (l *waitQueue) admit(s *session, at *waitPosition, room bool) bool {
	if room && l.waiting.Front() == at.element {
		l.leave(at)
		return true
	}
	if at.asked = true; at.element == nil {
		at.element = l.waiting.PushBack(s)
	}
	return false
}

// endStep removes a session that has not asked in this step.
func (l *waitQueue) endStep(at *waitPosition) {
	if !at.asked {
		l.leave(at)
	}
	at.asked = false
}

func (l *waitQueue) leave(at *waitPosition) {
	if at.element != nil {
		l.waiting.Remove(at.element)
		at.element = nil
		l.wakeFirst()
	}
}

func (l *waitQueue) wakeFirst() {
	if first := l.waiting.Front(); first != nil {
		first.Value.(*session).wake()
	}
}

// uploadBytes returns the shard's memory for uploads.
func (s *Shard) uploadBytes() int64 { return s.options().MemoryBytes / 2 }

// reserveBuffers reserves memory for an export, or queues the session. A single export always fits,
// however much the saved states use.
func (s *session) reserveBuffers(bytes int64) bool {
	b := &s.shared.budget
	fits := b.bufferBytes == 0 || b.bufferBytes+b.stateBytes+bytes <= s.shared.uploadBytes()
	if !b.forBuffers.admit(s, &s.forBuffers, fits && b.exports < exportsMax) {
		return false
	}
	b.bufferBytes += bytes
	return true
}

func (b *budget) releaseBuffers(bytes int64) {
	b.bufferBytes -= bytes
	b.forBuffers.wakeFirst()
}

// maySaveState reports whether the session may save a state, or queues it. The size of a state is not
// known in advance, so the last one may exceed the limit of half the memory. An archive's small state
// never waits, because the saved states may be waiting for it.
func (s *session) maySaveState() bool {
	b := &s.shared.budget
	return core.IsArchiveTopic(s.Topic.Name) || b.forState.admit(s, &s.forState, b.stateBytes < s.shared.uploadBytes()/2)
}

func (b *budget) releaseState(bytes int64) {
	b.stateBytes -= bytes
	b.forState.wakeFirst()
	b.forBuffers.wakeFirst()
}

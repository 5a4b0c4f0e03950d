package main

import (
	"fmt"
	"sync"
	"time"
)

// lateAfter is the delay from which a message shows that traffic has not recovered.
const lateAfter = 500 * time.Millisecond

// A tracker follows the messages of one producer to one consumer or worker. It is safe for concurrent use.
type tracker struct {
	name string

	mu       sync.Mutex
	pending  map[uint64]pendingMessage // sent, but not yet arrived
	lastLate time.Time                 // when the last late message arrived
	totals   totals
}

type pendingMessage struct {
	sent  time.Time
	acked bool
}

// totals describe the deliveries since the previous call of tracker.take.
type totals struct {
	longest             time.Duration
	late, lost, repeats int
}

func newTracker(name string) *tracker {
	return &tracker{name: name, pending: make(map[uint64]pendingMessage)}
}

func (t *tracker) sent(number uint64, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pending[number] = pendingMessage{sent: now}
}

func (t *tracker) acked(number uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if m, ok := t.pending[number]; ok {
		t.pending[number] = pendingMessage{sent: m.sent, acked: true}
	}
}

func (t *tracker) arrived(number uint64, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	m, ok := t.pending[number]
	if !ok {
		t.totals.repeats++
		return
	}
	delete(t.pending, number)
	delay := now.Sub(m.sent)
	t.totals.longest = max(t.totals.longest, delay)
	if delay > lateAfter {
		t.lastLate = now
		t.totals.late++
	}
}

// onTimeSince reports whether no message has been late at any time from since to now.
func (t *tracker) onTimeSince(since, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range t.pending {
		if now.Sub(m.sent) > lateAfter {
			return false
		}
	}
	return !t.lastLate.After(since)
}

// writeOff counts the late messages as lost. It fails if one of them was not acknowledged, or was sent
// after the cluster became healthy, because then the client is stuck and the messages may still exist.
func (t *tracker) writeOff(healthy, now time.Time) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for number, m := range t.pending {
		if now.Sub(m.sent) <= lateAfter {
			continue
		}
		if !m.acked || m.sent.After(healthy) {
			return fmt.Errorf("%s: messages are still late %v after the cluster became healthy: %d are pending, and one is %v old (acknowledged: %v)",
				t.name, now.Sub(healthy).Round(time.Second), len(t.pending), now.Sub(m.sent).Round(time.Millisecond), m.acked)
		}
		delete(t.pending, number)
		t.totals.lost++
	}
	return nil
}

// take returns the totals and resets them.
func (t *tracker) take() totals {
	t.mu.Lock()
	defer t.mu.Unlock()
	taken := t.totals
	t.totals = totals{}
	return taken
}

package core

import "time"

// The range of cluster.failure-timeout.
const (
	FailureTimeoutMin     = 100 * time.Millisecond
	FailureTimeoutDefault = 300 * time.Millisecond
	FailureTimeoutMax     = 1500 * time.Millisecond
)

// FailureTiming derives waits from cluster.failure-timeout. No safety rule depends on them (ADR 14).
//
// A node that stops responding is handled in two steps:
//
//   - After the failure timeout, it is silent (link.Detector). If a majority agrees, it loses its
//     leaderships and its role as controller. Those steps follow from events, and have no timeouts.
//   - After FailureTimeoutMax, it is down. Its connections are closed, metadata changes stop waiting
//     for it, replica moves to it are canceled, and it appears in logs and alerts. These reactions
//     are expensive or visible, so the setting doesn't speed them up. This step also moves the
//     leaders if no majority agrees, or if the first step is off.
type FailureTiming struct {
	// Timeout is the setting. Zero acts like FailureTimeoutMax.
	Timeout time.Duration
}

// Detects reports whether nodes can be found silent before they are down.
func (t FailureTiming) Detects() bool { return t.Timeout > 0 && t.Timeout < FailureTimeoutMax }

// BeatInterval returns the time between two beats to each node. It is at most a sixth of the timeout. It
// also divides the interval of a node's other timers, so that they share wakeups.
func (t FailureTiming) BeatInterval() time.Duration {
	const tick, beatsMin = 100 * time.Millisecond, 6
	if !t.Detects() {
		return tick
	}
	beatsPerTick := (beatsMin*tick + t.Timeout - 1) / t.Timeout
	return tick / beatsPerTick
}

// StallMin returns how late a shard's tick must be for its leaders to confirm that they still lead.
func (t FailureTiming) StallMin() time.Duration {
	const longest = 300 * time.Millisecond
	if !t.Detects() {
		return longest
	}
	return min(t.Timeout/2, longest)
}

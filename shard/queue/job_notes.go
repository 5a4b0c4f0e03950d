package queue

import (
	"maps"

	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// notesSweepMin is the fewest calls to put between two sweeps.
const notesSweepMin = 64

// jobNotes holds a value for some of a window's pending jobs. It lives only in the leader's
// memory, so a restart or failover loses it.
type jobNotes[T any] struct {
	byOffset   map[int64]T
	untilSweep int // calls to put before the notes of finished jobs are dropped
}

// put sets a job's note, unless limit other jobs already have one.
func (n *jobNotes[T]) put(w *window.Window, offset int64, note T, limit int) {
	if n.untilSweep--; n.untilSweep < 0 {
		maps.DeleteFunc(n.byOffset, func(offset int64, _ T) bool { return !w.Pending(offset) })
		n.untilSweep = max(notesSweepMin, len(n.byOffset))
	}
	if n.byOffset == nil {
		n.byOffset = map[int64]T{}
	}
	if _, known := n.byOffset[offset]; known || len(n.byOffset) < limit {
		n.byOffset[offset] = note
	}
}

// forgetNotes drops the notes of a window that is empty or was reset.
func (v *level) forgetNotes() {
	v.lastErrors, v.expiries = jobNotes[string]{}, jobNotes[int64]{}
}

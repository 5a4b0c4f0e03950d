package port

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// ForegroundSlice is the time that a turn spends on requests, and again on each kind of read.
	ForegroundSlice = 500 * time.Microsecond
	// BackgroundSlice is the time that a turn spends on each other kind of long work. It is shorter,
	// because a request waits for at least two turns.
	BackgroundSlice = 250 * time.Microsecond
)

// TimeSlice limits the time that long work takes in one turn. The work must do one step before it
// checks the slice, so that it finishes on the slowest CPU. The zero value never ends.
type TimeSlice struct {
	clock core.Clock
	end   int64
}

// BeginSlice returns a slice that starts now.
func (s *Shard) BeginSlice(length time.Duration) TimeSlice {
	return TimeSlice{s.Ports.Clock, s.Ports.Clock.Monotonic() + int64(length)}
}

// Over reports whether the work should stop and continue in the next turn.
func (t TimeSlice) Over() bool { return t.clock != nil && t.clock.Monotonic() >= t.end }

// RunInSlices calls step until it returns false. It starts now, and continues in later turns if that takes
// longer than a BackgroundSlice.
func (s *Shard) RunInSlices(step func() (more bool)) {
	if !s.BeginSlice(BackgroundSlice).run(step) {
		s.unfinished.Push(step)
	}
}

// ContinueSlices gives the work that RunInSlices has left one slice. The pieces of work take turns.
func (s *Shard) ContinueSlices() {
	if !s.HasUnfinishedSlices() {
		return
	}
	for t := s.BeginSlice(BackgroundSlice); s.HasUnfinishedSlices(); {
		if step := s.unfinished.Pop(); !t.run(step) {
			s.unfinished.Push(step)
			break
		}
	}
	s.unfinished.Shrink()
}

// HasUnfinishedSlices reports whether ContinueSlices has work.
func (s *Shard) HasUnfinishedSlices() bool { return s.unfinished.Len() > 0 }

// run calls step until the slice is over, and reports whether the work is done.
func (t TimeSlice) run(step func() bool) bool {
	for step() {
		if t.Over() {
			return false
		}
	}
	return true
}

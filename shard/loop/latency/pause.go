package latency

import (
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// beatInterval is short enough that a pause of slowMin always delays a beat.
	beatInterval = slowMin / 2
	// silenceMin is the time between two beats that counts as a pause.
	silenceMin = beatInterval + stallMin
	// beatTime is how long the beats continue after a produce.
	beatTime = int64(2 * time.Second)
)

// resumedBy estimates when all threads run again after a pause, and have read the requests that
// arrived meanwhile. That takes longer after a long pause.
func resumedBy(pause span) int64 { return pause.to + max(beatInterval, pause.length()/8) }

// PauseDetector is a goroutine that only notes the time at short intervals. If it falls silent while
// a shard stalls, the whole process was paused. It has no timer while nobody produces.
type PauseDetector struct {
	clock core.Clock
	wake  chan struct{}

	// The times are monotonic.
	until                atomic.Int64 // when the beats stop
	beatAt               atomic.Int64 // 0 while there are no beats
	silentFrom, silentTo atomic.Int64 // the newest silence that has ended
}

// NewPauseDetector returns a detector that finds no pauses until Run is called.
func NewPauseDetector(clock core.Clock) *PauseDetector {
	return &PauseDetector{clock: clock, wake: make(chan struct{}, 1)}
}

// Run beats whenever the shards have producers, until stop is closed.
func (d *PauseDetector) Run(stop <-chan struct{}) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-stop:
			return
		case <-d.wake:
		case <-timer.C:
		}
		if d.beat() {
			timer.Reset(time.Duration(beatInterval))
		}
	}
}

// beat notes the time, and reports whether another beat must follow.
func (d *PauseDetector) beat() bool {
	now := d.clock.Monotonic()
	// A short silence must not replace a long one that a shard may not have seen yet.
	previous := span{d.silentFrom.Load(), d.silentTo.Load()}
	if last := d.beatAt.Load(); last != 0 && now-last >= silenceMin && now >= resumedBy(previous) {
		d.silentFrom.Store(last)
		d.silentTo.Store(now)
	}
	if now >= d.until.Load() {
		d.beatAt.Store(0)
		return false
	}
	d.beatAt.Store(now)
	return true
}

// beatUntil keeps the beats going. Shards call it repeatedly, so a call that loses a race is harmless.
func (d *PauseDetector) beatUntil(until int64) {
	if until > d.until.Load() {
		d.until.Store(until)
	}
	if d.beatAt.Load() == 0 {
		select {
		case d.wake <- struct{}{}:
		default:
		}
	}
}

// pauseIn returns the part of a stall in which the detector was silent. The stall has just ended.
func (d *PauseDetector) pauseIn(stall span) span {
	// After a pause, either the shard or the detector can run first. The loads are in the reverse order
	// of the stores, so the silence is seen as ongoing, as ended, or as both.
	last := d.beatAt.Load()
	to := d.silentTo.Load()
	ended := stall.intersect(span{d.silentFrom.Load(), to})
	ongoing := stall.intersect(span{last, stall.to})
	if last != 0 && stall.to-last >= silenceMin && ongoing.length() > ended.length() {
		return ongoing
	}
	return ended
}

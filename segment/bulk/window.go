package bulk

import (
	"slices"
	"time"
)

const (
	// windowMin guarantees progress, whatever the measurements say.
	windowMin = 64 << 10
	windowMax = 64 << 20

	// Every probePeriod, a probe holds the window at its minimum for probeNanos, or on a slow disk
	// until it has measured one transfer. All shards use the same clock, so they probe together.
	// Measuring starts after probeDrainNanos, when earlier transfers have left the disk.
	probePeriod     = int64(256 * time.Millisecond)
	probeNanos      = int64(8 * time.Millisecond)
	probeDrainNanos = int64(3 * time.Millisecond)
)

// window is how many bytes a shard may have at the disk. It works like the congestion window of a
// delay-based TCP, and needs no figure for the disk's bandwidth: it shrinks when transfers take
// longer than a target, and grows when they don't.
//
// The target is relative to the base latency, which is how long a transfer takes at the minimum
// window. The base includes every delay that a smaller window cannot remove, such as the network of
// a cloud volume, a busy journal or a busy shard. Those delays therefore don't shrink the window.
type window struct {
	bytes int64
	base  int64 // nanoseconds; the lower result of the last two probes, so one stall has no effect
	last  int64 // result of the last probe: the median of its samples

	nextProbe int64 // monotonic
	samples   [31]int64
	sampled   int
}

// limit returns the window at a monotonic time, and whether a probe is running.
func (w *window) limit(now int64) (bytes int64, probing bool) {
	if w.sampled > 0 && now%probePeriod >= probeNanos {
		slices.Sort(w.samples[:w.sampled])
		median := w.samples[w.sampled/2]
		w.base, w.last = min(median, w.last), median
		w.sampled, w.nextProbe = 0, now-now%probePeriod+probePeriod
	}
	if now >= w.nextProbe {
		return windowMin, true
	}
	return w.bytes, false
}

// transfer describes bytes that were submitted to the disk together.
type transfer struct {
	bytes       int64
	submittedAt int64 // monotonic
	probing     bool
	full        bool // the window held other bytes back
}

// observe adjusts the window to a transfer that completed at the time now.
func (w *window) observe(t transfer, now, delayMax int64) {
	switch latency := now - t.submittedAt; {
	case t.probing:
		if t.submittedAt >= w.nextProbe+probeDrainNanos && w.sampled < len(w.samples) {
			w.samples[w.sampled] = latency
			w.sampled++
		}
	case latency > w.base+max(delayMax, w.base):
		w.bytes = max(w.bytes-t.bytes/8, windowMin)
	case t.full:
		// The second term favors small windows, so that the shards converge on equal shares.
		w.bytes = min(w.bytes+t.bytes/16+t.bytes*(windowMin/8)/w.bytes, windowMax)
	}
}

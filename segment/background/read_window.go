package background

import "sync/atomic"

const (
	// readWindowMin is enough to keep a local SSD busy.
	readWindowMin = 1280 << 10

	// steeringBytesMin keeps small reads from setting a base latency that large ones can't meet.
	steeringBytesMin = windowMin
)

// readWindow limits reads while only large batches wait for the disk. There are no commits to measure
// then, so the reads steer it themselves, toward the same target as commits.
//
// Concurrent updates may overwrite each other, which only loses a step.
type readWindow struct {
	extra atomic.Int64 // bytes above readWindowMin
	base  atomic.Int64 // the latency of the fastest read that began after since, or 0
	since atomic.Int64 // monotonic
}

func (w *readWindow) bytes() int64 { return readWindowMin + w.extra.Load() }

// readEnded adjusts the read window for a read with the given monotonic times.
func (s *Scheduler) readEnded(bytes, began, now int64) {
	w, took := &s.reads, now-began
	switch since := w.since.Load(); {
	case bytes < steeringBytesMin || began < since || s.Limited(Read, now):
		return
	case now-since >= baseNanosMax: // measure the base again, without a queue of reads
		w.since.Store(now)
		w.extra.Store(0)
		w.base.Store(0)
		return
	}
	base := w.base.Load()
	if base == 0 || took < base {
		base = took
		w.base.Store(base)
	}
	if extra := w.extra.Load(); took > s.bulkTarget(base) {
		w.extra.Store(max(extra-bytes/4, 0))
	} else if unpack(s.line.Load()).cost() > w.bytes() {
		w.extra.Store(min(extra+bytes/4, windowMax))
	}
}

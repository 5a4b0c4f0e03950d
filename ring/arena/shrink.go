package arena

import "time"

const (
	// shrinkPeriodNanos is how long memory must be unused before it is returned to the kernel.
	shrinkPeriodNanos = 20e9

	// shrinkSpareBytes is kept in addition to the memory in use. It covers the prefaulted blocks
	// and one partial block per class.
	shrinkSpareBytes = int64(prefaultBlocks+classCount) * blockBytes

	// Returning memory blocks the owner, so it is limited to shrinkStepBytes per shrinkStepNanos.
	// An owner that calls rarely makes up for several steps.
	shrinkStepBytes = 16 * blockBytes
	shrinkStepNanos = 100e6
	shrinkStepsMax  = 10

	// shrinkSlice limits the time of one call. Without huge pages, a step takes milliseconds.
	shrinkSlice = 400 * time.Microsecond
	// ShrinkPauseNanos is the least time before a call continues the work of the previous one.
	ShrinkPauseNanos = 5e6
)

// Shrink gives back part of the memory that was unused during the last period. It reports whether its
// time slice ended first. If so, the owner should call it again after ShrinkPauseNanos.
func (s *space) Shrink(now int64) (more bool) {
	u := &s.usage
	steps := min((now-u.shrunkAt)/shrinkStepNanos, shrinkStepsMax)
	if steps == 0 && (u.due <= 0 || now < u.continueAt) {
		return u.due > 0
	}
	if steps > 0 {
		u.shrunkAt, u.due = now, steps*shrinkStepBytes
	}
	s.trimToLimit()
	s.prefaultReady()
	unused := min(s.resident.Load()-u.peak-shrinkSpareBytes, s.aboveReady())
	if now >= u.periodEnd {
		u.surplus, u.peak, u.periodEnd = unused, s.inUse.Load(), now+shrinkPeriodNanos
	}
	if u.due = min(u.due, u.surplus, unused); u.due <= 0 {
		return false
	}
	began := s.clock()
	done := s.trimUntil(u.due, func() bool {
		more = s.clock().Sub(began) >= shrinkSlice
		return more
	})
	if !more {
		done = u.due // the remainder is not free
	}
	u.surplus, u.due, u.continueAt = u.surplus-done, u.due-done, now+ShrinkPauseNanos
	return u.due > 0
}

// Untimed makes Shrink ignore how long it takes, and turns prefaulting off, so that a simulation is deterministic.
func (s *space) Untimed() {
	s.clock = func() time.Time { return time.Time{} }
	s.stopPrefaulter()
}

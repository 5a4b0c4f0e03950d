package arena

const (
	// shrinkPeriodNanos is how long memory must be unused before it is returned to the kernel.
	shrinkPeriodNanos = 20e9

	// shrinkSpareBytes is kept in addition to the memory in use. It covers the prefaulted blocks
	// and one partial block per class.
	shrinkSpareBytes = int64(prefaultBlocks+classCount) * blockBytes

	// Returning memory blocks the owner, so it is limited to shrinkStepBytes per shrinkStepNanos.
	// An owner that calls rarely is idle, and can afford several steps at once.
	shrinkStepBytes = 16 * blockBytes
	shrinkStepNanos = 100e6
	shrinkStepsMax  = 10
)

// shrink gives back part of the memory that was unused during the last period.
func (s *space) shrink(now int64) {
	u := &s.usage
	steps := min((now-u.shrunkAt)/shrinkStepNanos, shrinkStepsMax)
	if steps == 0 {
		return
	}
	u.shrunkAt = now
	s.trimToLimit()
	unused := s.resident.Load() - u.peak - shrinkSpareBytes
	if now >= u.periodEnd {
		u.surplus, u.peak, u.periodEnd = unused, s.inUse.Load(), now+shrinkPeriodNanos
	}
	if bytes := min(u.surplus, unused, steps*shrinkStepBytes); bytes > 0 {
		u.surplus -= bytes
		s.trim(bytes)
	}
}

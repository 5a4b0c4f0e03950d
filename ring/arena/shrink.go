package arena

const (
	// shrinkPeriodNanos is for how long memory has to be unused before it goes back.
	shrinkPeriodNanos = 20e9

	// shrinkSpareBytes stays beyond what is used: prefaulted blocks, and one begun for each class.
	shrinkSpareBytes = int64(prefaultBlocks+classCount) * blockBytes

	// The owner waits while the kernel takes memory, so that gets shrinkStepBytes for each
	// shrinkStepNanos. An owner that calls seldom has nothing else to do.
	shrinkStepBytes = 16 * blockBytes
	shrinkStepNanos = 100e6
	shrinkStepsMax  = 10
)

// shrink returns a part of what the last period did not need.
func (s *space) shrink(now int64) {
	u := &s.usage
	steps := min((now-u.shrunkAt)/shrinkStepNanos, shrinkStepsMax)
	if steps == 0 {
		return
	}
	u.shrunkAt = now
	unused := s.touched.Load() - u.peak - shrinkSpareBytes
	if now >= u.ends {
		u.surplus, u.peak, u.ends = unused, s.inUse.Load(), now+shrinkPeriodNanos
	}
	if bytes := min(u.surplus, unused, steps*shrinkStepBytes); bytes > 0 {
		u.surplus -= bytes
		s.trim(bytes)
	}
}

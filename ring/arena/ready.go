package arena

import "time"

const (
	// An arena with fewer than coldBlocks prefaulted blocks asks its caches to stop growing.
	coldBlocks = 4

	// coldCacheBytes of an arena can always be used for caching.
	coldCacheBytes = 24 << 20
)

// KeepReady makes the arena keep some bytes resident even while it is idle. Shrink calls the function, and has the
// missing blocks prefaulted in the background. Call KeepReady before other threads use the arena.
func (s *space) KeepReady(bytes func() int64) {
	if s.ready = bytes; s.prefaulter == nil {
		s.prefaulter = newPrefaulter(s)
	}
}

// KeepReady is like Arena.KeepReady, but must be called on the thread that will use the arena most.
func (l *Local) KeepReady(bytes func() int64) {
	l.space.KeepReady(bytes)
	l.space.place()
}

// Cold reports whether the arena is growing faster than its blocks are prefaulted. It is always false without KeepReady.
func (l *Local) Cold() bool { return l.space.cold() }

// ReportFaults makes Get call a function when it has had to wait for the kernel to provide a block.
func (l *Local) ReportFaults(faulted func(took time.Duration)) { l.space.faulted = faulted }

// aboveReady returns the resident bytes that the arena doesn't have to keep. It is negative if some are missing.
func (s *space) aboveReady() int64 {
	if s.ready == nil {
		return s.resident.Load()
	}
	return s.resident.Load() - s.ready()
}

func (s *space) prefaultReady() { s.prefaultMore(int(-s.aboveReady() / blockBytes)) }

func (s *space) cold() bool {
	if s.ready == nil {
		return false
	}
	waiting := int(s.prefaulter.waiting.Load())
	return waiting > 0 && len(s.freeResident)-waiting < coldBlocks
}

// outgrowsPrefaulter reports whether the arena is cold, and the share is among those that hold the most.
func (s *Share) outgrowsPrefaulter(held int64) bool {
	if !s.arena.space.cold() {
		return false
	}
	total := s.arena.space.outstanding.Load()
	return total > coldCacheBytes && held*s.count >= total
}

// fault makes a block resident before its first use, to measure what that costs. A small arena touches only the first page,
// because without huge pages, it may never need the rest.
func (s *space) fault(number int32) {
	if s.faulted == nil {
		return
	}
	began, block := s.clock(), s.blockBytes(number)
	if block[0] = 0; s.inUse.Load() >= prefaultFromBytes {
		populate(block)
	}
	s.faulted(s.clock().Sub(began))
}

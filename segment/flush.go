package segment

// Flush submits this turn's frames to the disk. It closes open frames, chooses between journal and
// segment, and issues journal groups and segment writes.
func (s *Store) Flush(now int64) {
	s.mono = now
	if s.journal.err != nil {
		return
	}
	s.closeFrames()
	if s.HasPendingCallbacks() {
		s.logs.notifyClosed()
		s.reads.notifyFrameReads()
	}
	if len(s.installing) > 0 {
		s.stepInstalls()
	}
	if len(s.dropping) > 0 {
		s.stepDrops()
	}
	s.tails.enforceBudget()
	s.placeDirect()
	s.journal.flush()
	s.rollBackFailed()
	if len(s.lookups.waiting) > 0 {
		s.lookups.step()
	}
	s.queue.Pressure, s.queue.Saturated = s.pressure(), s.journal.saturated()
	s.rotateWriteback()
	s.queue.Flush() // first, because the writers start only as much as the queue can take
	s.writers.start()
	if s.stopping {
		s.stopStep()
	}
}

// HasPendingCallbacks reports whether the next Flush has callbacks to run for which no I/O
// completion will wake the shard.
func (s *Store) HasPendingCallbacks() bool { return len(s.logs.closed)+len(s.reads.finished) > 0 }

package segment

// Verify schedules a scrub of a log's sealed data ahead of the regular passes, under the same rate
// limit. It does nothing if such a scrub is already pending.
func (s *Store) Verify(l *Log) {
	if l.scrub.requested || l.state == logDropped || s.stopping {
		return
	}
	l.scrub.requested = true
	s.scrubber.requested = append(s.scrubber.requested, l.id.Partition)
}

// Verification describes the scrubbing progress of a log.
type Verification struct {
	// Since is a wall clock time, or 0 if unknown. All data sealed by then has been verified since.
	Since int64
	// Requested is true while a scrub requested with Verify has not finished.
	Requested bool
	// SealedBytes is the amount of data to verify.
	SealedBytes int64
}

// Verification returns the log's scrubbing progress.
func (s *Store) Verification(l *Log) Verification {
	return Verification{Since: max(l.scrub.at, s.scrubber.lastPassStart), Requested: l.scrub.requested,
		SealedBytes: l.sealedBytes()}
}

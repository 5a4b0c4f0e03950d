package segment

// Verify schedules a scrub of a log's sealed data ahead of the regular passes, under the same rate
// limit. It does nothing if such a scrub is already pending. The journal is scrubbed afterward.
// Readers may then skip the unreadable holes that it finds, whatever their size, so only an operator may ask for it.
func (s *Store) Verify(l *Log) {
	c := &s.scrubber
	if !l.scrub.confirms && len(c.requested) > 0 && c.requested[0] == l.id.Partition {
		c.request = scrubCursor{} // an automatic scrub may have passed the bad sectors
	}
	c.requestLog(l)
	c.requestJournal()
	l.scrub.confirms = l.scrub.requested
}

// requestLog puts a log ahead of the pass.
func (c *scrubber) requestLog(l *Log) {
	if !l.scrub.requested && l.state != logDropped && !c.stopping {
		l.scrub.requested, c.requested = true, append(c.requested, l.id.Partition)
	}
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

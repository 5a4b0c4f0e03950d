package segment

import (
	"github.com/pulsemq/pulsemq/core"
)

// Clean says whether the shard's last stop was a clean one.
func (s *Store) Clean() bool { return s.replay == nil || s.replay.Clean }

// Start ends the start-up phase: every log of this shard is open or quarantined.
func (s *Store) Start() {
	core.Assert(!s.started, "a store starts once")
	s.started = true
	if r := s.replay; !r.Clean && r.Sequence > 0 {
		// Also when nothing was cut: who looks at a start after a crash wants to read that it
		// was one, and what came back.
		s.log.Info("recovered after an end that was not clean", "logs", len(s.logs.byID), "frames",
			s.stats.RecoveredFrames, "bytes", s.stats.RecoveredBytes,
			"torn_groups", r.TornGroups, "tails_cut", s.stats.TailsCut, "damages",
			s.stats.Damages+s.stats.JournalDamages,
			"took_ms", (s.ports.Clock.Monotonic()-s.mono)/1e6)
	}
	s.dropUnopened()
	s.removeCopies()
	s.replay.source.Close()
	s.replay = nil
	s.journal.start()
	s.scrubber.resume()
}

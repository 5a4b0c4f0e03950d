package segment

import (
	"errors"

	"github.com/pulsemq/pulsemq/core"
)

// Start ends the startup phase. Every log of this shard must be open or quarantined.
func (s *Store) Start() {
	core.Assert(!s.started, "a store starts once")
	s.started = true
	if r := s.replay; !r.Clean && r.Sequence > 0 {
		// Log this even if nothing was truncated: after a crash, operators want to see that
		// recovery ran and how much it restored.
		s.log.Info("recovered from a crash", "logs", len(s.logs.byID), "frames",
			s.stats.RecoveredFrames, "bytes", s.stats.RecoveredBytes,
			"torn_groups", r.TornGroups, "tails_cut", s.stats.TailsTruncated, "damages",
			s.stats.Corruptions+s.stats.JournalCorruptions,
			"took_ms", (s.ports.Clock.Monotonic()-s.mono)/1e6)
	}
	s.dropUnopened()
	s.endDiscards()
	s.removeCopies()
	s.replay.source.Close()
	if len(s.failedToOpen) > 0 {
		s.reopening = s.keptForReopening()
	}
	s.replay = nil
	s.journal.start()
	s.scrubber.journal.journal = s.journal
	s.scrubber.resume()
}

// StartPartial is Start for a store that has opened only some of its logs, or none. It leaves the others as they are,
// for the next startup: the journal is not recycled, nothing is scrubbed or deleted, and a shutdown counts as clean
// only if the previous one did. It blocks.
func (s *Store) StartPartial() error {
	core.Assert(!s.started, "a store starts once")
	// Only a new file can make room in a pinned journal. On a full disk, the journal's reserve has to do.
	if err := s.journal.ensureFreeFile(); err != nil && !errors.Is(err, core.ErrDiskFull) {
		return err
	}
	s.started, s.partial, s.journal.pinned = true, true, true
	s.stopUnclean = !s.replay.Clean
	s.replay.source.Close()
	s.replay = nil
	s.journal.start()
	return nil
}

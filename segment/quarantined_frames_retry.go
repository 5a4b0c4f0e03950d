package segment

import (
	"errors"

	"github.com/pulsemq/pulsemq/core"
)

// holdLater is for partitions that could not be opened, and whose journal data the disk has no room
// for. The data stays in the journal, which is not recycled until a retry has saved it. The broker
// starts anyway, because space is freed by trims and deletions.
func (s *Store) holdLater(ids []*LogIdentity) {
	s.log.Warn("the disk is too full to save the journal data of partitions that cannot be opened; the journal will fill up unless you free space",
		"partitions", len(ids))
	s.journal.pinned = true
	// The job's store has only what hold needs, which s gives up when it starts.
	startup, logged := &Store{environment: s.environment, replay: s.replay}, false
	job := &funcJob{run: func() error {
		for ; len(ids) > 0; ids = ids[1:] {
			if err := startup.hold(ids[0]); err != nil {
				return err
			}
		}
		return nil
	}}
	job.done = func(err error) {
		if err != nil && !errors.Is(err, core.ErrDiskFull) && !logged {
			logged = true
			s.log.Error("cannot save the journal data of a partition that cannot be opened; the journal will fill up unless you fix the cause",
				"log", ids[0].String(), "error", err)
		}
		if s.journal.pinned = len(ids) > 0; s.journal.pinned {
			s.jobs.retry(job)
		}
	}
	s.jobs.retry(job)
}

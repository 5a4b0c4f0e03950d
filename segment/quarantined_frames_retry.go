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
	s.jobs.retry(&holdJob{store: s, ids: ids, startup: &Store{environment: s.environment, replay: s.replay}})
}

// holdJob is the job that retries Store.hold.
type holdJob struct {
	store   *Store
	startup *Store // has only what hold needs, which store gives up when it starts
	ids     []*LogIdentity
	err     error // of the last run
	logged  bool
}

func (j *holdJob) Run() {
	for ; len(j.ids) > 0; j.ids = j.ids[1:] {
		if j.err = j.startup.hold(j.ids[0]); j.err != nil {
			return
		}
	}
}

func (j *holdJob) Done() {
	if j.err != nil && !errors.Is(j.err, core.ErrDiskFull) && !j.logged {
		j.logged = true
		j.store.log.Error("cannot save the journal data of a partition that cannot be opened; the journal will fill up unless you fix the cause",
			"log", j.ids[0].String(), "error", j.err)
	}
	if j.store.journal.pinned = len(j.ids) > 0; j.store.journal.pinned {
		j.store.jobs.retry(j)
	}
}

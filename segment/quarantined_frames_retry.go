package segment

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
}

func (j *holdJob) Run() {
	for len(j.ids) > 0 && j.startup.hold(j.ids[0]) == nil {
		j.ids = j.ids[1:]
	}
}

func (j *holdJob) Done() {
	if j.store.journal.pinned = len(j.ids) > 0; j.store.journal.pinned {
		j.store.jobs.retry(j)
	}
}

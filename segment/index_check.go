package segment

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/segment/suspect"
)

// An index whose scan has found corruption may lack timestamps and transaction markers that are intact. It is a suspect,
// and is built again until a scan finds nothing, or until the corruption is confirmed. Only that last build saves it.

// judgeScan updates a segment's suspicion after a job has built its index.
func (s *indexLoader) judgeScan(g *segment, j *indexJob) {
	suspects := &s.readFailures.indexes
	switch g.indexSuspect = j.suspect; {
	case !j.suspect:
		g.indexLoss = suspect.Loss{}
		suspects.Forget(g)
	case j.loss.Proven():
		suspects.Forget(g)
	default:
		g.indexLoss = suspects.Fail(g, s.mono)
	}
}

// rebuildSuspects starts the builds that are due. A scan would miss the writes that are in flight.
func (s *indexLoader) rebuildSuspects() {
	suspects := &s.readFailures.indexes
	for g, due := suspects.Next(s.mono); due; g, due = suspects.Next(s.mono) {
		switch l := g.log; {
		case g.removing || l.state == logDropped || !slices.Contains(l.segments, g):
			suspects.Forget(g)
		case g.indexJob == nil && l.state == logServing && !l.swapping() && !s.stopping && l.writtenEnd(g) == g.position:
			s.drop(g)
			g.statsKnown, g.indexJob = false, s.newJob(g, indexRebuildWaiter{&s.readFailures.indexes, g})
			g.indexJob.rechecks = true
			s.jobs.submit(g.indexJob)
		default:
			suspects.Postpone(g, s.mono+1) // a busy log has only brief pauses, so every tick tries
		}
	}
}

// awaitRebuilds returns ErrReadFailed if the index of one of the segments is a suspect.
func (s *environment) awaitRebuilds(segments ...*segment) error {
	for _, g := range segments {
		if s.readFailures.indexes.Has(g) && !g.removing {
			return fmt.Errorf("%w %s correctly, and its index is being checked", ErrReadFailed, g.path)
		}
	}
	return nil
}

// awaitHeader returns ErrReadFailed until it is confirmed that a segment's index can't be built, usually because of its
// header. That is not a corrupt range, so the readers' own retries are the rereads.
func (s *environment) awaitHeader(g *segment, cause error) error {
	if g.headerLoss.Proven() {
		return nil
	}
	return s.readFailed(g.path, cause)
}

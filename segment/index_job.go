package segment

import (
	"errors"

	"github.com/pulsemq/pulsemq/segment/format"
)

// indexes loads the indexes of segments.
type indexes struct {
	*environment
	jobs *jobQueue
	logs *logLists
}

// indexWaiter is told when a segment's index has been loaded, or why not.
type indexWaiter interface {
	indexLoaded(err error)
}

// indexJob loads or rebuilds the index of one segment on a worker.
type indexJob struct {
	indexes *indexes
	segment *segment
	header  format.FileHeader
	stem    string
	sealed  format.SealedPoint
	active  bool  // the part below upTo of a segment that is still written
	upTo    int64 // position

	index   *format.Index
	holes   []format.Hole
	rebuilt bool
	unsaved error // the index is good and its file could not be written
	err     error
	waiters []indexWaiter
}

// load begins to load a segment's index; false when the workers are busy.
func (s *indexes) load(g *segment, w indexWaiter) bool {
	if g.indexJob != nil {
		g.indexJob.waiters = append(g.indexJob.waiters, w)
		return true
	}
	j := s.newJob(g, w)
	if !s.ports.Workers.Submit(j) {
		return false
	}
	g.indexJob = j
	return true
}

// await loads a segment's index for a reader, who waits for a worker rather than
// being refused: under a busy producer the jobs that ended segments and states leave
// take every place that comes free, and whoever comes back later finds none again.
// So this one is before those. There are as many as there may be reads.
func (s *indexes) await(g *segment, w indexWaiter) {
	if s.load(g, w) {
		return
	}
	g.indexJob = s.newJob(g, w)
	s.jobs.submitFirst(g.indexJob)
}

func (s *indexes) newJob(g *segment, w indexWaiter) *indexJob {
	j := &indexJob{indexes: s, segment: g, header: g.header, stem: g.stem(), sealed: g.end(),
		waiters: []indexWaiter{w}}
	if g == g.log.active() {
		j.active, j.upTo = true, g.position
		if g.index != nil {
			j.upTo = g.indexFrom
		}
	}
	return j
}

// Run does the work on a worker.
func (j *indexJob) Run() {
	var sc format.Scanner
	if !j.active {
		j.index, j.rebuilt, j.err = format.OpenIndex(j.indexes.ports.FS, j.stem, &j.header,
			j.sealed,
			&sc)
		j.holes = sc.Holes
		if j.index != nil {
			j.unsaved, j.err = j.err, nil // costs the next start a rebuild, no more
		}
		return
	}
	f, err := j.indexes.ports.FS.OpenRead(j.stem + format.LogExtension)
	if err != nil {
		j.err = err
		return
	}
	defer f.Close()
	j.rebuilt = true
	if j.err = sc.Open(f, j.upTo, &j.header); j.err == nil {
		sc.Past = j.sealed.Index + 1
		j.index = format.NewIndex(j.header.BaseOffset, j.header.BaseIndex)
		j.err = format.RebuildIndex(&sc, j.index)
	}
	j.err = format.SegmentUnreadable(j.err)
}

// Done takes the index over on the shard.
func (j *indexJob) Done() {
	g, s := j.segment, j.indexes
	g.indexJob = nil
	if err := errors.Join(j.err, j.unsaved); err != nil {
		s.log.Warn("an index could not be loaded or written", "segment", j.stem, "error", err)
	}
	if j.err == nil {
		if j.rebuilt {
			s.stats.IndexesRebuilt++
		}
		if j.active && g.index != nil {
			g.index.Prepend(j.index)
			g.indexPieced = true
		} else { // also in place of one that knows only the end of a segment that has ended
			g.index = j.index
		}
		g.indexFrom = format.FileHeaderBytes
		g.indexUsed = s.mono
		g.learnIndex()
		if g.log.state != logDropped {
			// a log at rest gives it up again when nobody has used it for a while
			s.logs.activate(g.log)
		}
		s.noteHoles(g.log, g.path, j.holes, damageOfSegment)
	}
	for _, w := range j.waiters {
		w.indexLoaded(j.err)
	}
}

// drop forgets a segment's index; it is loaded or rebuilt when asked for.
func (s *indexes) drop(g *segment) {
	if g.indexWhole() && g != g.log.active() {
		g.learnIndex()
	} else {
		g.learned = false
	}
	g.index = nil
	g.indexFrom = g.position
}

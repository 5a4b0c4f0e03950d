package segment

import (
	"errors"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/background"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/suspect"
)

// indexLoader loads the indexes of segments.
type indexLoader struct {
	*environment
	jobs *jobQueue
	logs *logLists
}

// indexWaiter is notified when loading a segment's index has finished or failed.
type indexWaiter interface {
	indexLoaded(err error)
}

// indexJob loads or rebuilds the index of one segment on a worker.
type indexJob struct {
	indexes   *indexLoader
	files     core.FS
	segment   *segment
	header    format.FileHeader
	stem      string
	sealed    format.SealedPoint
	active    bool       // index the active segment, below upTo
	upTo      int64      // file position
	lastIndex core.Index // of the last entry that the scan should find

	transactional bool // a corrupt range may have held a transaction marker
	badSectors    format.BadSectors
	rechecks      bool         // the last index may have been built from wrong bytes
	loss          suspect.Loss // if it is proven, the index is final even if the scan finds corruption

	index   *format.Index
	holes   []format.Hole
	rebuilt bool
	suspect bool  // the scan could read the segment, but has found corruption
	saveErr error // the index is valid, but its file could not be written
	err     error
	waiters []indexWaiter

	skipped []int64 // the blocks that the scan could not read
}

// load starts loading a segment's index. It returns false if the workers are busy.
func (s *indexLoader) load(g *segment, w indexWaiter) bool {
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

// await loads a segment's index for a reader, queueing the job if the workers are busy. The limit
// on reads bounds the number of such jobs.
func (s *indexLoader) await(g *segment, w indexWaiter) {
	if s.load(g, w) {
		return
	}
	g.indexJob = s.newJob(g, w)
	s.jobs.submit(g.indexJob)
}

func (s *indexLoader) newJob(g *segment, waiters ...indexWaiter) *indexJob {
	j := &indexJob{indexes: s, segment: g, header: g.header, stem: g.stem(), sealed: g.end(),
		files: s.awaitedFS(background.Read), transactional: g.log.transactional(), waiters: waiters,
		badSectors: g.badSectors, lastIndex: g.lastIndex, loss: g.indexLoss}
	if g == g.log.active() {
		j.active, j.upTo = true, g.indexStart()
		if g.index != nil && len(g.index.Entries) > 0 {
			j.lastIndex = g.index.Entries[0].Index - 1
		}
	}
	return j
}

// Run loads the index from its file, or rebuilds it from the segment.
func (j *indexJob) Run() {
	var sc format.Scanner
	j.load(&sc)
	j.suspect = len(sc.Skipped()) == 0 && (len(sc.Holes) > 0 || j.index != nil && j.index.LastIndex < j.lastIndex)
	if j.suspect || errors.Is(j.err, format.ErrSegmentUnreadable) {
		format.UncacheFile(j.files, j.stem+format.LogExtension) // or the next build would get the same wrong bytes
	}
	if j.skipped = sc.Skipped(); j.err != nil && !j.badSectors.Covers(j.skipped...) {
		j.index, j.err = nil, sc.SkipError() // readers would skip the whole segment
	}
}

func (j *indexJob) load(sc *format.Scanner) {
	if !j.active {
		j.index, j.rebuilt, j.err = format.OpenIndex(j.files, j.stem, &j.header,
			j.sealed, j.transactional, sc)
		j.holes = sc.Holes
		if j.index != nil && j.loss.Proven() && len(sc.Holes) > 0 && len(sc.Skipped()) == 0 {
			j.err = format.SaveIndex(j.files, j.stem+format.IndexExtension, &j.header, j.index)
		}
		if j.index != nil {
			j.saveErr, j.err = j.err, nil // only costs another rebuild at the next load
		}
		return
	}
	f, err := j.files.OpenRead(j.stem + format.LogExtension)
	if err != nil {
		j.err = err
		return
	}
	defer f.Close()
	j.rebuilt = true
	j.index, j.err = format.ScanIndex(sc, f, j.upTo, &j.header, j.sealed.Index+1)
}

// Done installs the index on the shard's thread.
func (j *indexJob) Done() {
	g, s := j.segment, j.indexes
	if j.active && j.err == nil && g.indexStart() != j.upTo && !g.removing && g.log.state != logDropped {
		// A failed write has discarded the rest of the index. The result alone would lack markers.
		g.indexJob = s.newJob(g, j.waiters...)
		g.indexJob.rechecks = j.rechecks
		s.jobs.submit(g.indexJob)
		return
	}
	g.indexJob = nil
	s.suspectBlocks(g, g.header.BaseOffset, j.skipped...)
	unreadable := errors.Is(j.err, format.ErrSegmentUnreadable)
	if unreadable {
		g.headerLoss = g.headerWatch.Fail(s.mono)
	} else {
		g.headerWatch.Reset()
		g.headerLoss = suspect.Loss{}
	}
	if isDiskError(j.err) && !unreadable {
		j.err = s.readFailed(g.path, j.err)
	} else if err := errors.Join(j.err, j.saveErr); err != nil {
		s.log.Warn("cannot load or write a segment's index file", "segment", j.stem, "error", err)
	}
	if j.err == nil {
		if j.rebuilt {
			s.stats.IndexesRebuilt++
		}
		s.judgeScan(g, j)
		if j.active && g.index != nil {
			g.index.Prepend(j.index)
			g.indexMerged = true
		} else { // also replaces a partial index of a segment that has ended
			g.index = j.index
		}
		g.indexFrom = format.FileHeaderBytes
		g.indexUsed, g.indexSkipped = s.mono, j.skipped
		g.cacheIndexStats()
		if len(j.skipped) == 0 {
			g.measure()
		} else if j.transactional {
			g.indexDoubted = max(s.mono, 1)
		}
		if g.log.state != logDropped {
			// Tick drops the index again once it has been unused for a while.
			s.logs.activate(g.log)
		}
		s.recordHoles(g.log, g.path, slices.DeleteFunc(j.holes, g.isUnconfirmed), msgCorruptSegment)
	} else if j.rechecks {
		g.indexSuspect, g.indexLoss = false, suspect.Loss{} // the index is gone, and the next build starts over
		s.readFailures.indexes.Forget(g)
	}
	for _, w := range j.waiters {
		w.indexLoaded(j.err)
	}
}

// indexError returns the error for a reader whose index could not be loaded.
func indexError(g *segment, err error) error {
	if errors.Is(err, ErrReadFailed) {
		return err // it names the file
	}
	return fmt.Errorf("index of %s: %w", g.path, err)
}

// drop discards a segment's index. It is loaded or rebuilt on demand.
func (s *indexLoader) drop(g *segment) {
	if g.indexComplete() && g != g.log.active() && !g.indexProvisional() {
		g.cacheIndexStats()
	} else {
		g.statsKnown, g.indexSkipped = false, nil
	}
	g.index, g.indexDoubted = nil, 0
	g.indexFrom = g.position
}

package segment

import (
	"errors"
	"io/fs"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/background"
	"github.com/pulsemq/pulsemq/segment/format"
)

// preallocator releases the space preallocated after the end of idle logs' segments. Otherwise
// thousands of idle partitions would keep an extent each, and the next startup would have to read
// them all to verify that they are empty. One job at a time handles many segments, which are not
// written to while it runs.
//
// The new size is not fsynced: a crash that undoes it only brings back zeros.
type preallocator struct {
	*environment
	jobs     *jobQueue
	logs     *logLists
	space    *freeSpace
	queued   []*segment // for the next job
	busy     bool
	segments []*segment // of the running job
	paths    []string
	ends     []int64
	err      error
}

// releaseBatchMax bounds the segments of one job.
const releaseBatchMax = 512

// release schedules the release of a segment's preallocated space, and returns true once none is
// left. The log must have no I/O in flight.
func (e *preallocator) release(g *segment) bool {
	if g.releasingExtent {
		return false
	}
	if g.allocated <= g.position {
		return true
	}
	if !e.busy && len(e.queued) < releaseBatchMax {
		g.releasingExtent = true
		e.queued = append(e.queued, g)
	}
	return false
}

// submit passes the collected segments to a worker.
func (e *preallocator) submit() {
	if e.busy || len(e.queued) == 0 {
		return
	}
	e.busy, e.err = true, nil
	e.segments, e.queued = e.queued, e.segments[:0]
	e.paths, e.ends = e.paths[:0], e.ends[:0]
	for _, g := range e.segments {
		e.paths = append(e.paths, g.path)
		e.ends = append(e.ends, g.position)
	}
	e.jobs.submit(e)
}

// Run truncates the files.
func (e *preallocator) Run() {
	files := e.awaitedFS(background.Deletion)
	for i, name := range e.paths {
		f, err := files.Open(name)
		if err == nil {
			err = errors.Join(f.Truncate(e.ends[i]), f.Close())
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			e.err = err
		}
	}
}

// Done lets the logs write again. A failed release only wastes space, and is not retried until the
// next startup.
func (e *preallocator) Done() {
	e.busy = false
	if e.err != nil {
		e.log.Warn("cannot release the space preallocated after the end of a segment",
			"error", e.err)
	}
	for i, g := range e.segments {
		g.releasingExtent = false
		g.allocated = g.position
		g.idleExtent = true
		e.logs.kick(g.log)
		e.segments[i] = nil
	}
	e.segments = e.segments[:0]
}

// nextExtentBytes returns how much to preallocate beyond the written data: the segment's current
// size, up to a limit. Small partitions thus reserve little, and large ones rarely resize their
// file. The result is small for a rarely written partition, and 0 at the file size limit or on a
// full disk.
func (e *preallocator) nextExtentBytes(g *segment) int64 {
	if g.log.writing.minimalExtent || e.full {
		return 0
	}
	if g.idleExtent {
		g.idleExtent = false
		return e.limitExtent(core.SegmentExtentIdleBytes)
	}
	return e.limitExtent(min(max(format.AlignUp(g.position), core.SegmentExtentIdleBytes),
		core.SegmentExtentBytes))
}

// limitExtent limits an extent to a small part of the free space. A larger one could fail at every
// attempt, although the disk has room for the data and doesn't count as full.
func (e *preallocator) limitExtent(bytes int64) int64 {
	if e.space.free == 0 { // not checked yet
		return bytes
	}
	return min(bytes, format.AlignUp(e.space.free/16+1))
}

// releaseAll releases all preallocated space during a clean shutdown and reports whether it is
// done.
func (e *preallocator) releaseAll() bool {
	done := true
	for _, l := range e.logs.active {
		if g := l.active(); g != nil && l.state == logServing && !e.release(g) {
			done = false
		}
	}
	e.submit()
	return done
}

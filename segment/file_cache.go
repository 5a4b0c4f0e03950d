package segment

import (
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
)

// fileCache keeps segment files open while they are in use, plus a bounded number of idle ones. A
// file in use is never closed, so the limit can be exceeded by the number of active writers and
// reads, which is itself bounded.
//
// When the process runs out of file descriptors, the limit drops to half of the open files. It
// rises again with each successful open, because connections may have used them only temporarily.
type fileCache struct {
	*environment
	open           int
	limit          int      // current limit, at most Options.OpenFiles
	warnedAt       int64    // monotonic time of the last warning about running out of descriptors
	oldest, newest *segment // open files without a user, by last use

	ops          freeList[fileOp] // finished operations, for reuse
	spareWaiters []fileWaiter     // an empty waiter list for reuse, or nil
}

// fileOp opens or closes a file.
type fileOp struct {
	files   *fileCache
	segment *segment
	op      core.DiskOp
}

// acquire adds a user to a segment's file and reports whether it is already open. If not, w is
// notified later, or immediately with an error if the disk queue is full.
func (k *fileCache) acquire(g *segment, w fileWaiter) bool {
	g.users++
	if g.file != 0 {
		k.markInUse(g)
		return true
	}
	if g.waiters == nil {
		g.waiters, k.spareWaiters = k.spareWaiters, nil
	}
	g.waiters = append(g.waiters, w)
	if g.opening {
		return false
	}
	o := k.newOp(g)
	o.op.Kind, o.op.Path = core.DiskOpen, g.path
	g.opening = true
	if !k.ports.Disk.Submit(&o.op) {
		k.freeOp(o)
		g.opening = false
		k.notifyWaiters(g, ErrStoreBusy)
	}
	return false
}

// newOp returns an operation on a segment's file.
func (k *fileCache) newOp(g *segment) *fileOp {
	o := k.ops.get()
	*o = fileOp{files: k, segment: g, op: core.DiskOp{Owner: o}}
	return o
}

// freeOp returns a finished operation to the pool, whose size is bounded by the peak number of
// operations in flight.
func (k *fileCache) freeOp(o *fileOp) {
	o.segment, o.op = nil, core.DiskOp{}
	k.ops = append(k.ops, o)
}

// Complete handles a finished open or close.
func (o *fileOp) Complete(op *core.DiskOp) {
	k, g := o.files, o.segment
	kind, file, err := op.Kind, op.File, op.Err
	k.freeOp(o)
	if kind == core.DiskClose {
		return // the descriptor is gone either way
	}
	g.opening = false
	if err != nil {
		err = fmt.Errorf("open %s: %w", g.path, err)
		if errors.Is(err, core.ErrTooManyFiles) {
			k.shrinkLimit()
			err = fmt.Errorf("%w: %w", ErrStoreBusy, err)
		}
		k.notifyWaiters(g, err)
		return
	}
	g.file = file
	k.opened()
	k.notifyWaiters(g, nil)
	k.enforceLimit()
}

// opened counts a newly opened file.
func (k *fileCache) opened() {
	k.open++
	k.limit = min(k.limit+1, k.options.OpenFiles)
}

// shrinkLimit closes idle files because the process is out of descriptors.
func (k *fileCache) shrinkLimit() {
	if k.warnedAt == 0 || k.mono-k.warnedAt >= filesWarnNanos {
		k.warnedAt = k.mono
		k.log.Warn("file descriptors have run out: fewer segments are kept open", "shard",
			int(k.shard), "open", k.open)
	}
	k.limit = max(openFilesMin, k.open/2)
	k.enforceLimit()
}

func (k *fileCache) notifyWaiters(g *segment, err error) {
	waiters := g.waiters
	g.waiters = nil
	if err != nil {
		g.users -= len(waiters)
	}
	for _, w := range waiters {
		w.fileReady(g, err)
	}
	clear(waiters)
	k.spareWaiters = waiters[:0]
	if g.users == 0 && g.file != 0 {
		k.markIdle(g)
	}
}

// created registers a new file, with its creator as the first user.
func (k *fileCache) created(g *segment, file core.FileID) {
	g.file = file
	g.users++
	k.opened()
	k.enforceLimit()
}

// release removes a user from a segment's file.
func (k *fileCache) release(g *segment) {
	core.Assert(g.users > 0, "a file is released once per use")
	g.users--
	if g.users == 0 && g.file != 0 {
		if g.removing {
			k.close(g)
			return
		}
		k.markIdle(g)
		k.enforceLimit()
	}
}

func (k *fileCache) markIdle(g *segment) {
	if g.idle {
		return
	}
	g.idle = true
	g.older, g.newer = k.newest, nil
	if k.newest != nil {
		k.newest.newer = g
	} else {
		k.oldest = g
	}
	k.newest = g
}

func (k *fileCache) markInUse(g *segment) {
	if !g.idle {
		return
	}
	g.idle = false
	if g.older != nil {
		g.older.newer = g.newer
	} else {
		k.oldest = g.newer
	}
	if g.newer != nil {
		g.newer.older = g.older
	} else {
		k.newest = g.older
	}
	g.older, g.newer = nil, nil
}

// enforceLimit closes files without a user while too many are open.
func (k *fileCache) enforceLimit() {
	for k.open > k.limit && k.oldest != nil {
		if !k.close(k.oldest) {
			return
		}
	}
}

// close closes an idle file. It returns false if the disk queue is full.
func (k *fileCache) close(g *segment) bool {
	core.Assert(g.users == 0 && g.file != 0, "only idle open files are closed")
	o := k.newOp(g)
	o.op.Kind, o.op.File = core.DiskClose, g.file
	if !k.ports.Disk.Submit(&o.op) {
		k.freeOp(o)
		k.markIdle(g)
		return false
	}
	k.markInUse(g)
	g.file = 0
	k.open--
	return true
}

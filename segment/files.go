package segment

import (
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
)

// files keeps segment files open while they are in use, plus a bounded number of idle ones. A file
// in use is never closed, so the limit can be exceeded by the number of active writers and reads,
// which is itself bounded.
//
// When the process runs out of file descriptors, the limit drops to half of the open files. It
// rises again with each successful open, because connections may have used them only temporarily.
type files struct {
	*environment
	open           int
	most           int      // current limit, at most Options.OpenFiles
	warnedAt       int64    // monotonic time of the last warning about running out of descriptors
	oldest, newest *segment // open files without a user, by last use

	ops     []*fileOp    // finished operations, for reuse
	waiting []fileWaiter // an empty waiter list for reuse, or nil
}

// fileOp opens or closes a file.
type fileOp struct {
	files   *files
	segment *segment
	op      core.DiskOp
}

// acquire adds a user to a segment's file and reports whether it is already open. If not, w is
// notified later, or immediately with an error if the disk queue is full.
func (k *files) acquire(g *segment, w fileWaiter) bool {
	g.users++
	if g.file != 0 {
		k.unlist(g)
		return true
	}
	if g.waiters == nil {
		g.waiters, k.waiting = k.waiting, nil
	}
	g.waiters = append(g.waiters, w)
	if g.opening {
		return false
	}
	o := k.newOp(g)
	o.op.Kind, o.op.Path = core.DiskOpen, g.path
	g.opening = true
	if !k.ports.Disk.Submit(&o.op) {
		k.opFree(o)
		g.opening = false
		k.ready(g, ErrStoreBusy)
	}
	return false
}

// newOp returns an operation on a segment's file.
func (k *files) newOp(g *segment) *fileOp {
	var o *fileOp
	if n := len(k.ops); n > 0 {
		o, k.ops = k.ops[n-1], k.ops[:n-1]
	} else {
		o = &fileOp{files: k}
	}
	o.segment = g
	o.op = core.DiskOp{Owner: o}
	return o
}

// opFree returns a finished operation to the pool, whose size is bounded by the peak number of
// operations in flight.
func (k *files) opFree(o *fileOp) {
	o.segment, o.op = nil, core.DiskOp{}
	k.ops = append(k.ops, o)
}

// Complete handles a finished open or close.
func (o *fileOp) Complete(op *core.DiskOp) {
	k, g := o.files, o.segment
	kind, file, err := op.Kind, op.File, op.Err
	k.opFree(o)
	if kind == core.DiskClose {
		return // the descriptor is gone either way
	}
	g.opening = false
	if err != nil {
		err = fmt.Errorf("open %s: %w", g.path, err)
		if errors.Is(err, core.ErrDiskFiles) {
			k.press()
			err = fmt.Errorf("%w: %w", ErrStoreBusy, err)
		}
		k.ready(g, err)
		return
	}
	g.file = file
	k.opened()
	k.ready(g, nil)
	k.bound()
}

// opened counts a newly opened file.
func (k *files) opened() {
	k.open++
	k.most = min(k.most+1, k.options.OpenFiles)
}

// press closes idle files because the process is out of descriptors.
func (k *files) press() {
	if k.warnedAt == 0 || k.mono-k.warnedAt >= filesWarnNanos {
		k.warnedAt = k.mono
		k.log.Warn("file descriptors have run out: fewer segments are kept open", "shard",
			int(k.shard), "open", k.open)
	}
	k.most = max(openFilesMin, k.open/2)
	k.bound()
}

func (k *files) ready(g *segment, err error) {
	waiters := g.waiters
	g.waiters = nil
	if err != nil {
		g.users -= len(waiters)
	}
	for _, w := range waiters {
		w.fileReady(g, err)
	}
	clear(waiters)
	k.waiting = waiters[:0]
	if g.users == 0 && g.file != 0 {
		k.list(g)
	}
}

// created registers a new file, with its creator as the first user.
func (k *files) created(g *segment, file core.FileID) {
	g.file = file
	g.users++
	k.opened()
	k.bound()
}

// release removes a user from a segment's file.
func (k *files) release(g *segment) {
	core.Assert(g.users > 0, "a file is released once per use")
	g.users--
	if g.users == 0 && g.file != 0 {
		if g.removing {
			k.close(g)
			return
		}
		k.list(g)
		k.bound()
	}
}

func (k *files) list(g *segment) {
	if g.listed {
		return
	}
	g.listed = true
	g.older, g.newer = k.newest, nil
	if k.newest != nil {
		k.newest.newer = g
	} else {
		k.oldest = g
	}
	k.newest = g
}

func (k *files) unlist(g *segment) {
	if !g.listed {
		return
	}
	g.listed = false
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

// bound closes files without a user while too many are open.
func (k *files) bound() {
	for k.open > k.most && k.oldest != nil {
		if !k.close(k.oldest) {
			return
		}
	}
}

// close closes an idle file. It returns false if the disk queue is full.
func (k *files) close(g *segment) bool {
	core.Assert(g.users == 0 && g.file != 0, "only idle open files are closed")
	o := k.newOp(g)
	o.op.Kind, o.op.File = core.DiskClose, g.file
	if !k.ports.Disk.Submit(&o.op) {
		k.opFree(o)
		k.list(g)
		return false
	}
	k.unlist(g)
	g.file = 0
	k.open--
	return true
}

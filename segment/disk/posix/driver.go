package posix

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/contract"
)

// DriverOptions bounds a Driver.
type DriverOptions struct {
	// OpsMax is how many operations may be pending. A chain must fit.
	OpsMax int
	// FilesMax is how many files may be open.
	FilesMax int
	// Workers is how many chains of one lane run at the same time.
	Workers int
}

// DriverDefaults are a shard's default options. Eight workers keep an NVMe drive busy, and more
// would only take CPU from other work. An idle worker has no thread.
var DriverDefaults = DriverOptions{OpsMax: 1024, FilesMax: 16384, Workers: 8}

// Driver implements core.DiskDriver on worker threads.
//
// Invariant: every pending operation is in a queue, with a worker, or in done. Each channel has room
// for all of them, so sends never block.
type Driver struct {
	dir     *Dir
	waker   core.Waker
	options DriverOptions
	table   *Table
	pending int

	queues  [core.DiskLanes]chan *core.DiskOp // first operations of chains
	done    chan completion
	workers sync.WaitGroup

	// ready counts the operations in the done channel. Park checks it after the thread has called
	// PrepareToPark. It is a separate atomic because len(done) could be read before workers can see
	// that call, and a wakeup would be lost.
	ready atomic.Int32
}

// completion is a completed operation, with the file that it opened.
type completion struct {
	op   *core.DiskOp
	file *File
}

var _ core.DiskDriver = (*Driver)(nil)

// NewDriver starts the workers. The loop that uses the driver must call waker.PrepareToPark before
// it sleeps in Park.
func NewDriver(dir *Dir, waker core.Waker, options DriverOptions) *Driver {
	core.Assert(options.OpsMax > 0 && options.Workers > 0,
		"a driver must have at least one queue slot and one worker")
	d := &Driver{
		dir:     dir,
		waker:   waker,
		options: options,
		table:   NewTable(options.FilesMax),
		done:    make(chan completion, options.OpsMax),
	}
	for lane := range d.queues {
		d.queues[lane] = make(chan *core.DiskOp, options.OpsMax)
		for range options.Workers {
			w := &worker{driver: d}
			d.workers.Go(func() { w.run(d.queues[lane]) })
		}
	}
	return d
}

// Submit accepts a chain, or returns false if it does not fit.
func (d *Driver) Submit(op *core.DiskOp) bool {
	count := contract.Chain(op)
	core.Assert(count <= d.options.OpsMax, "a chain of operations must fit in the disk queue")
	if d.pending+count > d.options.OpsMax {
		return false
	}
	for each := op; each != nil; each = each.Next {
		if UsesFile(each.Kind) {
			d.table.Get(each.File) // asserts that the file is open, before any state changes
		}
	}
	for each := op; each != nil; each = each.Next {
		contract.Reset(each)
		if OpensFile(each.Kind) {
			each.File = d.table.Reserve()
		}
	}
	d.pending += count
	d.queues[op.Lane] <- op
	return true
}

// UsesFile reports whether an operation of this kind acts on an open file.
func UsesFile(kind core.DiskOpKind) bool {
	switch kind {
	case core.DiskClose, core.DiskRead, core.DiskWrite, core.DiskSync, core.DiskAllocate,
		core.DiskTruncate:
		return true
	}
	return false
}

// OpensFile reports whether an operation of this kind opens a file.
func OpensFile(kind core.DiskOpKind) bool {
	return kind == core.DiskOpen || kind == core.DiskCreate
}

// Flush does nothing: a submitted chain is with the workers already.
func (d *Driver) Flush() error { return nil }

// Reap stores completed operations in out and returns their number.
func (d *Driver) Reap(out []*core.DiskOp) int {
	count := min(len(out), int(d.ready.Load()))
	for i := range count {
		e := <-d.done
		d.table.Update(e.op, e.file)
		out[i] = e.op
	}
	if count > 0 {
		d.ready.Add(-int32(count))
		d.pending -= count
	}
	return count
}

// Pending is the number of operations submitted and not yet reaped.
func (d *Driver) Pending() int { return d.pending }

// Park waits until there is something to reap, the waker was kicked, or the timeout passed.
func (d *Driver) Park(timeout int64) error {
	if d.ready.Load() > 0 {
		return nil
	}
	if err := waitReadable(d.waker.FD(), timeout); err != nil {
		return fmt.Errorf("disk: cannot wait for a wakeup: %w", err)
	}
	return nil
}

// Close stops the workers and closes the files that are still open.
func (d *Driver) Close() error {
	core.Assert(d.pending == 0, "a disk must not be closed while operations are pending")
	for _, queue := range d.queues {
		close(queue)
	}
	d.workers.Wait()
	d.table.Close()
	return nil
}

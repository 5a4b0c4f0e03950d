//go:build linux

package uring

import (
	"fmt"
	"math/bits"
	"syscall"

	iouring "github.com/iceber/iouring-go/syscall"
	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/contract"
	"github.com/pulsemq/pulsemq/segment/disk/posix"
)

// Options bounds a Driver. Its workers run the operations that don't use the ring.
type Options = posix.DriverOptions

// Defaults are a shard's default options. Creating a segment takes several directory syncs, and
// concurrent syncs share the file system's commits. With only two workers, 128 of them take a
// second under load.
var Defaults = Options{OpsMax: 1024, FilesMax: 16384, Workers: 8}

// opsLimit keeps the queues within the kernel's limit of 32768 submissions.
const opsLimit = 16384

// wakerUserData is the user data of the poll on the waker; slots are numbered from 0.
const wakerUserData = ^uint64(0)

// Driver implements core.DiskDriver on io_uring.
//
// Invariants: every pending operation has a slot or is in completed; each slot has at
// most one submission entry and one completion outstanding, and the queues are
// larger than that, so neither ever overflows.
type Driver struct {
	kernel  *kernel
	waker   core.Waker
	options Options
	table   *posix.Table
	workers *workerPool
	idle    idleWait
	slotPool

	pending  int // submitted and not reaped
	inKernel int // completions of operations outstanding in the kernel
	polling  bool
	enterErr error // from an enter in Reap; returned by Flush and Park

	completed                    []*core.DiskOp // a ring of operations to reap
	completedMask                uint32
	completedHead, completedTail uint32
}

var _ core.DiskDriver = (*Driver)(nil)

// New creates a driver for the calling thread. That thread must be locked to its goroutine and must
// make all later calls to the driver. It must call waker.PrepareToPark before it sleeps in Park.
func New(dir *posix.Dir, waker core.Waker, options Options) (*Driver, error) {
	core.Assert(options.OpsMax > 0 && options.OpsMax <= opsLimit,
		"a ring has room for 1 to 16384 operations")
	core.Assert(options.Workers > 0, "a driver must have a worker for path operations")
	size := 1 << bits.Len(uint(options.OpsMax)) // above OpsMax: the waker's poll needs an entry too
	k, err := newKernel(size, 2*size)
	if err != nil {
		return nil, explainUnavailable(err, "")
	}
	if fd, locked := dir.WriteLockFD(); locked {
		_ = k.holdOpen(fd) // Probe reports a sandbox that blocks this
	}
	return &Driver{
		kernel:        k,
		waker:         waker,
		options:       options,
		table:         posix.NewTable(options.FilesMax),
		workers:       newWorkerPool(dir, waker, options),
		slotPool:      newSlotPool(options.OpsMax),
		completed:     make([]*core.DiskOp, size),
		completedMask: uint32(size - 1),
	}, nil
}

// Submit accepts a chain, or returns false if it does not fit.
func (d *Driver) Submit(op *core.DiskOp) bool {
	count := contract.Chain(op)
	core.Assert(count <= d.options.OpsMax, "a chain of operations must fit in the disk queue")
	if d.pending+count > d.options.OpsMax {
		return false
	}
	for each := op; each != nil; each = each.Next {
		if posix.UsesFile(each.Kind) {
			d.table.Get(each.File) // asserts that the file is open, before any state changes
		}
	}
	d.pending += count
	number := d.allocChain()
	last := int32(slotNone)
	for ; op != nil; op = op.Next {
		contract.Reset(op)
		at := d.allocSlot()
		s := &d.slots[at]
		s.op, s.chain = op, number
		switch {
		case posix.UsesFile(op.Kind):
			s.file = d.table.Get(op.File)
		case posix.OpensFile(op.Kind):
			op.File = d.table.Reserve()
		}
		if last == slotNone {
			d.chains[number].first = at
		} else {
			d.slots[last].next = at
		}
		last = at
	}
	d.start(number)
	return true
}

// Flush hands the prepared entries to the kernel.
func (d *Driver) Flush() error {
	if d.enterErr != nil || d.kernel.prepared() == 0 {
		return d.enterErr
	}
	return d.enter(false, 0)
}

// enter calls the kernel. If a signal interrupts it, or the kernel is temporarily out of memory or
// has too many completions, the entries stay prepared and the loop retries.
func (d *Driver) enter(wait bool, timeout int64) error {
	before := d.kernel.prepared()
	errno := d.kernel.enter(wait, timeout)
	if left := d.kernel.prepared(); left > 0 && left < before {
		d.repairSplitRun()
	}
	switch errno {
	case 0, syscall.EINTR, syscall.EAGAIN, syscall.EBUSY, syscall.ETIME:
		return nil
	case syscall.EEXIST:
		return fmt.Errorf("disk: io_uring_enter was called from a thread that did not create the ring: %w",
			errno)
	}
	return fmt.Errorf("disk: io_uring_enter: %w", errno)
}

// Reap stores completed operations in out and returns their number.
func (d *Driver) Reap(out []*core.DiskOp) int {
	d.collectCompletions()
	count := 0
	for count < len(out) && d.completedHead != d.completedTail {
		at := &d.completed[d.completedHead&d.completedMask]
		out[count], *at = *at, nil
		d.completedHead++
		count++
	}
	d.pending -= count
	return count
}

// collectCompletions moves finished operations from the kernel and the workers to completed, and
// starts the runs that were waiting for them.
func (d *Driver) collectCompletions() {
	k := d.kernel
	// The waker's poll alone is not worth a system call. Its completion comes with the next submission.
	if d.inKernel > 0 && k.completionsEmpty() && k.completionsDeferred() {
		d.enterNoWait()
	}
	for {
		user, result, ok := k.popCompletion()
		if !ok {
			break
		}
		if user == wakerUserData {
			d.polling = false
			continue
		}
		d.inKernel--
		d.complete(int32(user), result)
	}
	for d.workers.ready() {
		d.completeFromWorker(d.workers.reap())
	}
	if k.prepared() > 0 {
		d.enterNoWait() // submit follow-up runs without waiting for the next turn
	}
}

// enterNoWait is an enter whose error is returned by the next Flush or Park.
func (d *Driver) enterNoWait() {
	if err := d.enter(false, 0); err != nil {
		d.enterErr = err
	}
}

// Pending is the number of operations submitted and not yet reaped.
func (d *Driver) Pending() int { return d.pending }

// Park waits until there is something to reap, the waker was kicked, or the timeout passed.
func (d *Driver) Park(timeout int64) error {
	if d.enterErr != nil {
		return d.enterErr
	}
	ready := d.completedHead != d.completedTail || d.workers.ready()
	if d.inKernel == 0 {
		if ready || timeout == 0 {
			return nil
		}
		return d.idle.wait(d.waker.FD(), timeout)
	}
	if !d.polling {
		// Poll instead of reading, because a read of a non-blocking eventfd returns immediately.
		entry := d.kernel.prepare()
		entry.PrepOperation(iouring.IORING_OP_POLL_ADD, int32(d.waker.FD()), 0, 0, 0)
		entry.SetOpFlags(pollIn)
		entry.SetUserData(wakerUserData)
		d.polling = true
	}
	return d.enter(!ready && d.kernel.completionsEmpty() && timeout != 0, timeout)
}

// pollIn is POLLIN for the poll operation. The kernel swaps the halves of the word on big-endian
// machines, which the broker does not support.
const pollIn = unix.POLLIN

// Close stops the workers, releases the ring and closes the files that are still open.
func (d *Driver) Close() error {
	core.Assert(d.pending == 0, "a disk must not be closed while operations are pending")
	d.workers.close()
	d.table.Close()
	d.kernel.releaseFiles()
	return d.kernel.close()
}

// finish puts an operation in completed and frees its slot.
func (d *Driver) finish(at int32, err error) {
	op := d.slots[at].op
	op.Err = err
	d.freeSlot(at)
	d.completed[d.completedTail&d.completedMask] = op
	d.completedTail++
}

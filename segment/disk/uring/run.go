//go:build linux

package uring

import (
	"syscall"
	"unsafe"

	iouring "github.com/iceber/iouring-go/syscall"
	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/posix"
)

// triesMax limits the retries after EAGAIN, EINTR or a zero-byte write before an operation fails.
const triesMax = 1000

// linkable reports whether the operation can be linked into a run with others. A read gets its
// own run, because a short read would break the link.
func (s *slot) linkable() bool {
	return s.op.Kind == core.DiskWrite && !s.needsFsync() || s.op.Kind == core.DiskSync
}

// start starts the run at the beginning of a chain.
func (d *Driver) start(number int32) {
	c := &d.chains[number]
	at := c.first
	switch s := &d.slots[at]; {
	case s.op.Kind == core.DiskRead || s.needsFsync():
		c.running = 1
		d.prepare(at)
	case s.linkable():
		c.vector = 0
		for at != slotNone && d.slots[at].linkable() {
			entry := d.prepare(at)
			c.running++
			if d.slots[at].syncsAgain() {
				break
			}
			for coalesced := d.slots[at].coalesced; coalesced > 0; coalesced-- {
				at = d.slots[at].next // waits until the entry completes
			}
			if at = d.slots[at].next; at != slotNone && d.slots[at].linkable() {
				entry.SetFlags(iouring.IOSQE_FLAGS_IO_LINK)
			}
		}
	default:
		c.running = 1
		d.slots[at].state = slotRunning
		d.workers.submit(at, &d.slots[at])
	}
}

// prepare makes the submission entry of a read, a sync, or a write with those coalesced into it.
func (d *Driver) prepare(at int32) *submission {
	s := &d.slots[at]
	s.state, s.split, s.coalesced = slotRunning, false, 0
	s.tries++
	entry := d.kernel.prepare()
	fd := int32(s.file.FD())
	switch op := s.op; s.kind() {
	case core.DiskRead:
		rest := op.Buf[s.done:]
		entry.PrepOperation(iouring.IORING_OP_READ, fd, address(rest), uint32(len(rest)),
			uint64(op.Offset)+uint64(s.done))
	case core.DiskWrite:
		rest := op.Buf[s.done:]
		if vector := d.coalesce(at); vector != nil {
			entry.PrepOperation(iouring.IORING_OP_WRITEV, fd, vectorAddress(vector),
				uint32(len(vector)), uint64(op.Offset)+uint64(s.done))
			break
		}
		entry.PrepOperation(iouring.IORING_OP_WRITE, fd, address(rest), uint32(len(rest)),
			uint64(op.Offset)+uint64(s.done))
		if op.Sync && !s.needsFsync() {
			entry.SetOpFlags(unix.RWF_DSYNC)
		}
	case core.DiskSync:
		entry.PrepOperation(iouring.IORING_OP_FSYNC, int32(s.file.SyncFD(op)), 0, 0, 0)
		entry.SetOpFlags(iouring.IORING_FSYNC_DATASYNC)
	}
	entry.SetUserData(uint64(at))
	d.inKernel++
	return entry
}

// address returns a buffer's address. The buffer is kept alive by the operation in its slot.
func address(p []byte) uint64 { return uint64(uintptr(unsafe.Pointer(unsafe.SliceData(p)))) }

// repairSplitRun repairs a run that the kernel accepted only in part. The kernel ends a chain of
// links at the end of a submission, so the remaining entries would start before their predecessors.
// They are turned into no-ops and restarted in order.
func (d *Driver) repairSplitRun() {
	k := d.kernel
	mask := uint32(len(k.sqes) - 1)
	head := k.sqTail - uint32(k.prepared())
	previous := &k.sqes[(head-1)&mask]
	for linked(previous) && head != k.sqTail {
		entry := &k.sqes[head&mask]
		more := linked(entry)
		user := userDataOf(entry)
		d.slots[user].split = true
		entry.Reset()
		entry.PrepOperation(iouring.IORING_OP_NOP, -1, 0, 0, 0)
		entry.SetUserData(user)
		if !more {
			return
		}
		head++
	}
}

// entryHead mirrors the first bytes of a submission entry, whose fields are unexported.
type entryHead struct {
	opcode, flags uint8
	_             [30]byte
	userData      uint64
}

func linked(entry *submission) bool {
	return (*entryHead)(unsafe.Pointer(entry)).flags&iouring.IOSQE_FLAGS_IO_LINK != 0
}

func userDataOf(entry *submission) uint64 { return (*entryHead)(unsafe.Pointer(entry)).userData }

// complete handles the completion of one entry.
func (d *Driver) complete(at int32, result int32) {
	s := &d.slots[at]
	op := s.op
	number := s.chain
	d.chains[number].running--
	errno := syscall.Errno(0)
	if result < 0 {
		errno = syscall.Errno(-result)
	}
	switch {
	case s.split || errno == syscall.ECANCELED:
		s.state = slotRetry // advance cancels it if an earlier operation failed
	case (errno == syscall.EAGAIN || errno == syscall.EINTR) && s.tries < triesMax:
		s.state = slotRetry
	case errno != 0:
		s.state = slotFailed
		op.Err = posix.WrapError(op, errno)
	case s.kind() == core.DiskWrite:
		if d.distributeWritten(at, int(result)); s.state == slotSucceeded && s.needsFsync() {
			s.state, s.done = slotRetry, len(op.Buf)
		}
	case op.Kind == core.DiskRead:
		s.done += int(result)
		op.N = s.done
		s.state = slotSucceeded
		if result > 0 && s.done < len(op.Buf) && s.done%core.DiskAlignment == 0 {
			// The file may have more. Only a zero-byte read or an unaligned remainder means end of
			// file.
			s.state = slotRetry
			s.tries = 0
		}
	case s.syncsAgain():
		s.state, s.synced = slotRetry, true
	default:
		s.state = slotSucceeded
	}
	d.advance(number)
}

// resumeShortWrite resumes a partial write after its last complete page, because O_DIRECT requires
// alignment. The retry reveals why the write was short, such as a full disk. The kernel has broken
// the links after the write, so the rest of the run restarts with it.
func (d *Driver) resumeShortWrite(s *slot) {
	done := s.op.N &^ (core.DiskAlignment - 1)
	if done > s.done {
		s.done, s.tries = done, 0
	}
	s.state = slotRetry
	if s.tries >= triesMax {
		s.state = slotFailed
		s.op.Err = core.ErrShortWrite
	}
}

// advance completes the successful operations at the front of a chain. When the run is over, it
// cancels the rest of the chain, restarts the run, or starts the next run.
func (d *Driver) advance(number int32) {
	c := &d.chains[number]
	for c.first != slotNone && d.slots[c.first].state == slotSucceeded {
		at := c.first
		c.first = d.slots[at].next
		d.finish(at, nil)
	}
	if c.running > 0 {
		return
	}
	if c.first == slotNone {
		d.freeChain(number)
		return
	}
	if d.slots[c.first].state != slotFailed {
		d.start(number)
		return
	}
	err := d.slots[c.first].op.Err
	for at := c.first; at != slotNone; {
		next := d.slots[at].next
		if op := d.slots[at].op; posix.OpensFile(op.Kind) && err == core.ErrDiskCanceled {
			op.Err = err
			d.table.Update(op, nil)
		}
		d.finish(at, err)
		at, err = next, core.ErrDiskCanceled
	}
	d.freeChain(number)
}

// completeFromWorker handles a worker's result.
func (d *Driver) completeFromWorker(e workerResult) {
	s := &d.slots[e.slot]
	op := s.op
	d.table.Update(op, e.file)
	s.state = slotSucceeded
	if op.Err != nil {
		s.state = slotFailed
	}
	d.chains[s.chain].running--
	d.advance(s.chain)
}

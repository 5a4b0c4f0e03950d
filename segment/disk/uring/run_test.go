//go:build linux

package uring

import (
	"bytes"
	"errors"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"unsafe"

	iouring "github.com/iceber/iouring-go/syscall"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring"
	"github.com/pulsemq/pulsemq/segment/disk/posix"
)

type owner struct{}

func (owner) Complete(*core.DiskOp) {}

func aligned(value byte, length int) []byte {
	raw := make([]byte, length+core.DiskAlignment)
	skip := -uintptr(unsafe.Pointer(unsafe.SliceData(raw))) % core.DiskAlignment
	buf := raw[skip : int(skip)+length : int(skip)+length]
	copy(buf, bytes.Repeat([]byte{value}, length))
	return buf
}

// bench is a test fixture: a driver with one open file.
type bench struct {
	testing.TB
	*Driver
	dir  *posix.Dir
	file core.FileID
}

// newBench returns a bench that sends the kernel the same requests on every kind of drive.
func newBench(t testing.TB) *bench {
	return newBenchWith(t, posix.DirOptions{Direct: true, TrustFUA: true})
}

func newBenchWith(t testing.TB, options posix.DirOptions) *bench {
	if err := Probe(); err != nil {
		t.Skipf("this kernel refuses it: %v", err)
	}
	runtime.LockOSThread()
	t.Cleanup(runtime.UnlockOSThread)
	waker, err := ring.NewWaker()
	if err != nil {
		t.Fatal(err)
	}
	dir, err := posix.OpenDir(t.TempDir(), options)
	if err != nil {
		t.Fatal(err)
	}
	d, err := New(dir, waker, Options{OpsMax: 16, FilesMax: 4, Workers: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if d.Pending() == 0 {
			_ = d.Close()
		}
		_ = dir.Close()
		_ = waker.Close()
	})
	b := &bench{TB: t, Driver: d, dir: dir}
	op := &core.DiskOp{Kind: core.DiskCreate, Path: "a"}
	b.submit(op)
	b.reap(1)
	if op.Err != nil {
		t.Fatal(op.Err)
	}
	b.file = op.File
	return b
}

func (b *bench) submit(ops ...*core.DiskOp) {
	b.Helper()
	for i, op := range ops {
		op.Owner = owner{}
		if i > 0 {
			ops[i-1].Next = op
		}
	}
	if !b.Submit(ops[0]) {
		b.Fatal("no room")
	}
}

// reap waits for count operations.
func (b *bench) reap(count int) {
	b.Helper()
	out := make([]*core.DiskOp, 16)
	for count > 0 {
		if err := b.Flush(); err != nil {
			b.Fatal(err)
		}
		n := b.Reap(out)
		if count -= n; n == 0 {
			b.waker.PrepareToPark()
			if err := b.Park(5e9); err != nil {
				b.Fatal(err)
			}
			b.waker.Unpark()
		}
	}
}

func (b *bench) write(offset int64, value byte) *core.DiskOp {
	return &core.DiskOp{Kind: core.DiskWrite, File: b.file, Offset: offset,
		Buf: aligned(value, core.DiskAlignment)}
}

// withhold removes the prepared entries before the kernel sees them and returns their slots, so
// that a test can supply the completions.
func (b *bench) withhold() []int32 {
	k := b.kernel
	var slots []int32
	for at := k.sqTail - uint32(k.prepared()); at != k.sqTail; at++ {
		slots = append(slots, int32(userDataOf(&k.sqes[at&uint32(len(k.sqes)-1)])))
	}
	k.sqTail -= uint32(len(slots))
	return slots
}

func (b *bench) chooseResult(slot int32, result int32) {
	b.inKernel--
	b.complete(slot, result)
}

const canceled = -int32(syscall.ECANCELED)

// EAGAIN and EINTR are invisible to callers: the run resumes where it stopped, even if the kernel
// canceled the operations linked after it.
func TestInterruptedOperationsAreRetried(t *testing.T) {
	for _, errno := range []syscall.Errno{syscall.EAGAIN, syscall.EINTR} {
		b := newBench(t)
		first, second, third := b.write(0, 1), b.write(2*4096, 2),
			&core.DiskOp{Kind: core.DiskSync, File: b.file}
		b.submit(first, second, third)
		slots := b.withhold()
		if len(slots) != 3 {
			t.Fatalf("%d entries", len(slots))
		}
		b.chooseResult(slots[0], 4096)
		b.chooseResult(slots[1], -int32(errno))
		b.chooseResult(slots[2], canceled)
		if got := b.kernel.prepared(); got != 2 {
			t.Fatalf("%v: %d entries are prepared again, want the write and the sync", errno, got)
		}
		b.reap(3)
		for i, op := range []*core.DiskOp{first, second, third} {
			if op.Err != nil {
				t.Errorf("%v: operation %d: %v", errno, i, op.Err)
			}
		}
		if second.N != 4096 {
			t.Errorf("%v: wrote %d", errno, second.N)
		}
	}
}

// An interruption that persists is eventually reported as an error.
func TestEndlessInterruption(t *testing.T) {
	b := newBench(t)
	op := b.write(0, 1)
	b.submit(op)
	for range triesMax {
		slots := b.withhold()
		if len(slots) != 1 {
			t.Fatalf("%d entries", len(slots))
		}
		b.chooseResult(slots[0], -int32(syscall.EAGAIN))
	}
	if b.Reap(make([]*core.DiskOp, 1)) != 1 || !errors.Is(op.Err, syscall.EAGAIN) {
		t.Fatalf("error = %v", op.Err)
	}
}

// A short write resumes after its last complete page, and the rest of the chain is unaffected.
func TestShortWriteIsContinued(t *testing.T) {
	b := newBench(t)
	first, second := b.write(0, 1), b.write(4*4096, 4)
	first.Buf = aligned(0, 3*4096)
	for page := range 3 {
		first.Buf[page*4096] = byte(page + 1)
	}
	b.submit(first, second)
	slots := b.withhold()
	b.chooseResult(slots[0], 4096+512) // the second page has to be written again
	b.chooseResult(slots[1], canceled)
	b.reap(2)
	if first.Err != nil || first.N != 3*4096 || second.Err != nil {
		t.Fatalf("%v (%d bytes), %v", first.Err, first.N, second.Err)
	}
	read := &core.DiskOp{Kind: core.DiskRead, File: b.file, Buf: aligned(0, 5*4096)}
	b.submit(read)
	b.reap(1)
	for page, want := range []byte{1: 2, 2: 3, 4: 4} { // page 0 was never really written
		if want != 0 && read.Buf[page*4096] != want {
			t.Errorf("page %d holds %d", page, read.Buf[page*4096])
		}
	}
}

// A write that keeps returning zero bytes and no error eventually fails the chain.
func TestWriteThatStoresNothingFailsTheChain(t *testing.T) {
	b := newBench(t)
	first, second, third := b.write(0, 1), b.write(2*4096, 2),
		&core.DiskOp{Kind: core.DiskSyncDir, Path: "."}
	b.submit(first, second, third)
	for range triesMax {
		slots := b.withhold()
		if len(slots) != 2 {
			t.Fatalf("%d entries", len(slots))
		}
		b.chooseResult(slots[0], 512)
		b.chooseResult(slots[1], canceled)
	}
	if b.Reap(make([]*core.DiskOp, 3)) != 3 {
		t.Fatal("the chain is not over")
	}
	if first.Err != core.ErrShortWrite || first.N != 512 || second.Err != core.ErrDiskCanceled ||
		third.Err != core.ErrDiskCanceled {
		t.Errorf("%v (%d bytes), %v, %v", first.Err, first.N, second.Err, third.Err)
	}
}

// A short read before the end of the file is continued.
func TestShortReadIsContinued(t *testing.T) {
	b := newBench(t)
	for i := range int64(3) {
		b.submit(b.write(i*4096, byte(i+1)))
		b.reap(1)
	}
	op := &core.DiskOp{Kind: core.DiskRead, File: b.file, Buf: aligned(0, 4*4096)}
	b.submit(op)
	slots := b.withhold()
	copy(op.Buf, aligned(1, 4096))
	b.chooseResult(slots[0], 4096)
	b.reap(1)
	if op.Err != nil || op.N != 3*4096 || op.Buf[4096] != 2 || op.Buf[2*4096] != 3 {
		t.Errorf("%d bytes, %v", op.N, op.Err)
	}
}

// When the kernel accepts only part of a run, the rest must wait for its predecessors to complete,
// and must not run if they fail.
func TestRunSubmittedInParts(t *testing.T) {
	for _, fails := range []bool{false, true} {
		for parts := 1; parts <= 3; parts++ {
			b := newBench(t)
			first, second, third := b.write(0, 1), b.write(2*4096, 2), b.write(4*4096, 3)
			if fails {
				first.Offset = 1<<63 - 8192 // no file reaches this far
			}
			sync := &core.DiskOp{Kind: core.DiskSync, File: b.file}
			other := b.write(20*4096, 9)
			b.submit(first, second, third, sync)
			b.submit(other)
			// Mimic a kernel that has no memory for the next request.
			k := b.kernel
			*k.sqTailShared = k.sqTail
			n, _, errno := syscall.Syscall6(iouring.SYS_IO_URING_ENTER, uintptr(k.fd),
				uintptr(parts), 0, 0, 0, 0)
			if errno != 0 || int(n) != parts {
				t.Fatalf("enter: %d, %v", n, errno)
			}
			b.repairSplitRun()
			split := 0
			for i := range b.slots {
				if b.slots[i].split {
					split++
				}
			}
			if split != 4-parts {
				t.Fatalf("%d parts: %d operations are held back, want %d", parts, split, 4-parts)
			}
			b.reap(5)
			if other.Err != nil {
				t.Errorf("another chain: %v", other.Err)
			}
			read := &core.DiskOp{Kind: core.DiskRead, File: b.file, Buf: aligned(0, 5*4096)}
			b.submit(read)
			b.reap(1)
			want := []byte{1, 0, 2, 0, 3}
			if fails {
				want = make([]byte, 5)
				if first.Err == nil || second.Err != core.ErrDiskCanceled ||
					third.Err != core.ErrDiskCanceled || sync.Err != core.ErrDiskCanceled {
					t.Errorf("%d parts: %v, %v, %v, %v", parts, first.Err, second.Err, third.Err,
						sync.Err)
				}
			} else if first.Err != nil || second.Err != nil || third.Err != nil || sync.Err != nil {
				t.Errorf("%d parts: %v, %v, %v, %v", parts, first.Err, second.Err, third.Err,
					sync.Err)
			}
			for i, value := range want {
				if read.Buf[i*4096] != value {
					t.Errorf("fails %v, %d parts: page %d holds %d, want %d", fails, parts, i,
						read.Buf[i*4096], value)
				}
			}
		}
	}
}

// Steady writes, syncs and reads allocate nothing.
func TestDriverAllocatesNothing(t *testing.T) {
	b := newBench(t)
	write, sync := b.write(0, 1), &core.DiskOp{Kind: core.DiskSync, File: b.file, Owner: owner{}}
	read := &core.DiskOp{Kind: core.DiskRead, File: b.file, Buf: aligned(0, 4096), Owner: owner{}}
	write.Owner, write.Next, sync.Next = owner{}, sync, read
	out := make([]*core.DiskOp, 4)
	if n := testing.AllocsPerRun(50, func() {
		if !b.Submit(write) {
			panic("no room")
		}
		for b.Pending() > 0 {
			_ = b.Flush()
			if b.Reap(out) == 0 {
				b.waker.PrepareToPark()
				_ = b.Park(1e9)
				b.waker.Unpark()
			}
		}
	}); n != 0 {
		t.Errorf("%v allocations per chain", n)
	}
	if write.Err != nil || sync.Err != nil || read.Err != nil {
		t.Errorf("%v, %v, %v", write.Err, sync.Err, read.Err)
	}
}

// More completions than the queue holds are kept by the kernel and not lost.
func TestCompletionQueueOverflow(t *testing.T) {
	if err := Probe(); err != nil {
		t.Skipf("this kernel refuses it: %v", err)
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	k, err := newKernel(4, 4)
	if err != nil {
		t.Fatal(err)
	}
	defer k.close()
	const count = 40
	for user := uint64(0); user < count; user++ {
		entry := k.prepare()
		entry.PrepOperation(iouring.IORING_OP_NOP, -1, 0, 0, 0)
		entry.SetUserData(user)
		if errno := k.enter(false, 0); errno != 0 && errno != syscall.EBUSY {
			t.Fatal(errno)
		}
	}
	for want := uint64(0); want < count; {
		user, result, ok := k.popCompletion()
		if !ok {
			if !k.completionsDeferred() && k.prepared() == 0 {
				t.Fatalf("%d of %d completions came", want, count)
			}
			if errno := k.enter(false, 0); errno != 0 && errno != syscall.EBUSY {
				t.Fatal(errno)
			}
			continue
		}
		if user != want || result != 0 {
			t.Fatalf("completion %d is of %d: %d", want, user, result)
		}
		want++
	}
}

// Flush and Park report a broken ring, even if Reap noticed it first. The loop must not wait for
// completions that will never arrive.
func TestBrokenRingIsReported(t *testing.T) {
	b := newBench(t)
	b.submit(b.write(0, 1))
	fd := b.kernel.fd
	b.kernel.fd = -1
	if b.Reap(make([]*core.DiskOp, 1)) != 0 {
		t.Error("an operation ended")
	}
	b.kernel.fd = fd
	if err := b.Flush(); !errors.Is(err, syscall.EBADF) {
		t.Errorf("Flush: %v", err)
	}
	if err := b.Park(-1); !errors.Is(err, syscall.EBADF) {
		t.Errorf("Park: %v", err)
	}
	b.enterErr = nil
	b.reap(1)
}

func TestSetupErrorNamesWhatBlockedIt(t *testing.T) {
	for _, c := range []struct {
		err      error
		disabled string
		want     string
	}{
		{syscall.ENOSYS, "", "not supported by this kernel"},
		{syscall.EPERM, "2", "kernel.io_uring_disabled=2"},
		{syscall.EPERM, "0", "seccomp"},
		{syscall.EPERM, "", "seccomp"},
		{syscall.ENOMEM, "0", "memory"},
		{syscall.EMFILE, "0", "descriptor"},
	} {
		err := explainUnavailable(c.err, c.disabled)
		if !errors.Is(err, c.err) || !bytes.Contains([]byte(err.Error()), []byte(c.want)) {
			t.Errorf("%v with io_uring_disabled=%q: %v", c.err, c.disabled, err)
		}
	}
}

// A chain is submitted as writes and an fdatasync joined by soft links, so that a failed write
// cancels the sync after it. With a hard link the sync would succeed, and unwritten data would be
// acked.
func TestChainAsTheKernelSeesIt(t *testing.T) {
	b := newBench(t)
	b.submit(b.write(0, 1), b.write(2*4096, 2), b.write(3*4096, 3),
		&core.DiskOp{Kind: core.DiskSync, File: b.file})
	k := b.kernel
	type entry struct {
		opcode, flags uint8
		opFlags       uint32
	}
	var got []entry
	for at := k.sqTail - uint32(k.prepared()); at != k.sqTail; at++ {
		raw := (*[64]byte)(unsafe.Pointer(&k.sqes[at&uint32(len(k.sqes)-1)]))
		got = append(got, entry{raw[0], raw[1], *(*uint32)(unsafe.Pointer(&raw[28]))})
	}
	want := []entry{
		{uint8(iouring.IORING_OP_WRITE), iouring.IOSQE_FLAGS_IO_LINK, 0},
		{uint8(iouring.IORING_OP_WRITEV), iouring.IOSQE_FLAGS_IO_LINK, 0},
		{uint8(iouring.IORING_OP_FSYNC), 0, iouring.IORING_FSYNC_DATASYNC},
	}
	if !slices.Equal(got, want) {
		t.Errorf("the kernel is asked for %+v, want %+v", got, want)
	}
	b.reap(4)
}

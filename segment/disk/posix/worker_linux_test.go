package posix

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring"
)

const page = core.DiskAlignment

// workerTest is a driver with one worker per lane, and one open file.
type workerTest struct {
	*Driver
	t    *testing.T
	file core.FileID
}

func (*workerTest) Complete(*core.DiskOp) {}

func newWorkerTest(t *testing.T) *workerTest {
	waker, err := ring.NewWaker()
	if err != nil {
		t.Fatal(err)
	}
	dir, err := OpenDir(t.TempDir(), DirOptions{Lock: true, Direct: true})
	if err != nil {
		t.Fatal(err)
	}
	w := &workerTest{Driver: NewDriver(dir, waker, DriverOptions{OpsMax: 16, FilesMax: 1, Workers: 1}), t: t}
	original := pwritev
	t.Cleanup(func() {
		w.awaitPending(0)
		_ = errors.Join(w.Close(), dir.Close(), waker.Close())
		pwritev = original
	})
	create := &core.DiskOp{Kind: core.DiskCreate, Path: "a", Owner: w}
	w.Submit(create)
	w.awaitPending(0)
	w.file = create.File
	return w
}

func (w *workerTest) awaitPending(count int) {
	w.t.Helper()
	for deadline := time.Now().Add(time.Minute); w.Pending() > count; w.Reap(make([]*core.DiskOp, 1)) {
		if time.Now().After(deadline) {
			w.t.Fatalf("%d operations are pending, want %d", w.Pending(), count)
		}
		_ = w.Park(1e6)
	}
}

// write submits a chain of adjacent writes of two pages each, and returns it with its contents.
func (w *workerTest) write(lane core.DiskLane, count int) (ops []core.DiskOp, contents []byte) {
	ops = make([]core.DiskOp, count)
	for i := range ops {
		buf := core.HeapSlabs{}.Get(2 * page).Bytes
		copy(buf, bytes.Repeat([]byte{byte(i + 1)}, len(buf)))
		ops[i] = core.DiskOp{Kind: core.DiskWrite, File: w.file, Buf: buf, Offset: int64(len(contents)), Lane: lane, Owner: w}
		if contents = append(contents, buf...); i > 0 {
			ops[i-1].Next = &ops[i]
		}
	}
	w.Submit(&ops[0])
	return ops, contents
}

func TestCommitDoesNotWaitForOtherLanes(t *testing.T) {
	w, stuck := newWorkerTest(t), make(chan struct{})
	defer close(stuck)
	pwritev = func(int, [][]byte, int64) (int, error) { <-stuck; return 0, unix.EIO }
	w.write(core.LaneOther, 2)
	w.write(core.LaneDirect, 1)
	w.awaitPending(2)
	w.write(core.LaneDirect, 2)
	w.write(core.LaneJournal, 1)
	w.awaitPending(4)
}

func TestCombinedWriteContinuesWhereItStopped(t *testing.T) {
	w, original := newWorkerTest(t), pwritev
	for pages := range 7 {
		combined := 0
		pwritev = func(fd int, buffers [][]byte, offset int64) (int, error) {
			if combined > 0 {
				return original(fd, buffers, offset)
			}
			combined = len(buffers)
			part := core.HeapSlabs{}.Get(6 * page).Bytes[:pages*page]
			copy(part, bytes.Join(buffers, nil))
			return pwrite(fd, part, offset)
		}
		file := w.table.Get(w.file)
		if err := file.Truncate(0); err != nil {
			t.Fatal(err)
		}
		ops, want := w.write(core.LaneOther, 3)
		w.awaitPending(0)
		got := core.HeapSlabs{}.Get(len(want)).Bytes[:len(want)]
		if _, err := file.ReadAt(got, 0); err != nil || !bytes.Equal(got, want) || combined != 3 {
			t.Errorf("after %d pages of %d combined writes, the file is wrong: %v", pages, combined, err)
		}
		for _, op := range ops {
			if op.Err != nil || op.N != len(op.Buf) {
				t.Errorf("after %d pages, a write reports %d bytes and %v", pages, op.N, op.Err)
			}
		}
	}
}

func TestFailedCombinedWriteCancelsItsChain(t *testing.T) {
	w := newWorkerTest(t)
	pwritev = func(int, [][]byte, int64) (int, error) { return 0, unix.ENOSPC }
	ops, _ := w.write(core.LaneOther, 2)
	if w.awaitPending(0); !errors.Is(ops[0].Err, core.ErrDiskFull) || ops[1].Err != core.ErrDiskCanceled {
		t.Errorf("the writes fail with %v and %v", ops[0].Err, ops[1].Err)
	}
}

// An unaligned write gets the same error as any direct write on a file system that only pretends to support them.
func TestRejectedDirectWriteUsesThePageCache(t *testing.T) {
	w := newWorkerTest(t)
	if n, err := pwrite(w.table.Get(w.file).fd, []byte("abc"), 1); n != 3 || err != nil {
		t.Errorf("wrote %d bytes: %v", n, err)
	}
}

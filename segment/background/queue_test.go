package background

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// fixture is a queue on an in-memory disk with one open file. Its bulk I/O is limited.
type fixture struct {
	node      // only its clock is used
	fs        *mem.FS
	driver    *mem.Driver
	queue     *Queue
	file      core.FileID
	completed []*core.DiskOp
	turnNanos int64 // how far each turn of run advances the clock
}

func newFixture(options mem.DriverOptions, window int64) *fixture {
	f := &fixture{fs: mem.New()}
	f.scheduler, f.driver = NewScheduler(delayDefault, f, nil), f.fs.Driver(options)
	f.scheduler.Protect(f.now, Producers)
	f.scheduler.window.Store(window)
	f.queue = f.scheduler.NewQueue(f.driver)
	f.file = f.run(core.DiskOp{Kind: core.DiskCreate, Path: "a"})[0].File
	return f
}

func (f *fixture) Complete(op *core.DiskOp) { f.completed = append(f.completed, op) }

func (f *fixture) submit(ops []core.DiskOp) {
	for i := range ops {
		ops[i].Owner, ops[i].File = f, f.file
		if i > 0 {
			ops[i-1].Next = &ops[i]
		}
	}
	f.queue.Submit(Writeback, 0, &ops[0])
}

// run runs a chain, and anything submitted earlier, to the end.
func (f *fixture) run(ops ...core.DiskOp) []core.DiskOp {
	f.completed = nil
	f.submit(ops)
	var out [4]*core.DiskOp
	for f.driver.Pending() > 0 {
		for _, op := range out[:f.driver.Reap(out[:])] {
			op.Owner.Complete(op)
		}
		f.now += f.turnNanos
		f.queue.Flush()
	}
	return ops
}

func aligned(bytes int) []byte { return core.HeapSlabs{}.Get(bytes).Bytes[:bytes] }

func TestSplitChainsCompleteInOrderAndStopAtAFailure(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 1))
		f := newFixture(mem.DriverOptions{Reorder: true, Seed: seed}, windowMin+random.Int64N(mib))
		f.turnNanos = int64(seed%2) * overdueNanos / 2 // so that some chains are released halfway
		ops, want := []core.DiskOp{{Kind: core.DiskAllocate, Length: 4 * kib}}, []byte{}
		for range 1 + random.IntN(10) {
			buf := aligned((1 + random.IntN(40)) * 4 * kib)
			for i := 0; i < len(buf); i += 512 {
				buf[i] = byte(random.Uint32())
			}
			ops = append(ops, core.DiskOp{Kind: core.DiskWrite, Buf: buf, Offset: int64(len(want))})
			want = append(want, buf...)
		}
		fault := f.fs.Inject(&mem.Fault{Skip: random.IntN(2 * len(ops))})
		ops = f.run(append(ops, fsync)...)
		f.fs.ClearFaults()

		failures := 0
		for i := range ops {
			switch op := &ops[i]; {
			case len(f.completed) != len(ops) || f.completed[i] != op:
				t.Fatalf("seed %d: want each of %d operations to complete once, in order", seed, len(ops))
			case failures > 0 && op.Err == core.ErrDiskCanceled:
			case failures == 0 && errors.Is(op.Err, syscall.EIO):
				failures++
			case failures > 0 || op.Err != nil || op.N != len(op.Buf):
				t.Fatalf("seed %d: operation %d returned %d, %v after %d failures", seed, i, op.N, op.Err,
					failures)
			}
		}
		if failures != fault.Hits() || !unpack(f.scheduler.line.Load()).empty() || f.queue.waiting != 0 {
			t.Fatalf("seed %d: %d of %d failures reported, %d chains running, %d chains waiting", seed,
				failures, fault.Hits(), len(f.queue.running), f.queue.waiting)
		}
		past := f.run(core.DiskOp{Kind: core.DiskRead, Buf: aligned(len(want) + 256*kib)})[0]
		if failures == 0 && (past.Err != nil || !bytes.Equal(past.Buf[:past.N], want)) {
			t.Fatalf("seed %d: read %d bytes, %v; want the %d bytes written", seed, past.N, past.Err,
				len(want))
		}
	}
}

func TestChainsWaitWhileTheDriverIsFull(t *testing.T) {
	f := newFixture(mem.DriverOptions{OpsMax: 2}, mib)
	for range 7 {
		f.submit([]core.DiskOp{{Kind: core.DiskWrite, Buf: aligned(128 * kib)}, fsync})
	}
	if f.run(core.DiskOp{Kind: core.DiskWrite, Buf: aligned(128 * kib)}); len(f.completed) != 15 {
		t.Errorf("%d operations completed, want 15", len(f.completed))
	}
}

// submitWrites submits writes that each fill the smallest window.
func (f *fixture) submitWrites(n int) {
	for range n {
		f.submit([]core.DiskOp{{Kind: core.DiskWrite, Buf: aligned(windowMin)}})
	}
}

func (f *fixture) expectRunning(t *testing.T, when string, want int) {
	t.Helper()
	if f.queue.Flush(); len(f.queue.running) != want {
		t.Fatalf("%d pieces are at the disk %s, want %d", len(f.queue.running), when, want)
	}
}

func TestNothingIsHeldOnceSmallProducersStop(t *testing.T) {
	f := newFixture(mem.DriverOptions{}, windowMin)
	f.now += protectNanos - 1
	f.submitWrites(4)
	f.expectRunning(t, "while it is limited", 1)
	f.now++
	f.expectRunning(t, "after the limit has expired", 4)
}

func TestWritesDoNotWaitLongForATransferThatHangs(t *testing.T) {
	f := newFixture(mem.DriverOptions{}, windowMin)
	hung := f.scheduler.take(mib, f.now)
	f.submitWrites(4)
	f.now += waitNanosMax - 1
	f.expectRunning(t, "before the time limit", 0)
	f.now = f.queue.Due()
	if f.run(fsync); len(f.completed) != 5 {
		t.Fatalf("%d operations completed after the time limit, want all 5 without another wait", len(f.completed))
	}
	f.scheduler.finish(hung)
	f.submitWrites(4)
	f.expectRunning(t, "after the transfer has ended", 1)
}

func TestPressureWidensTheWindowGradually(t *testing.T) {
	f := newFixture(mem.DriverOptions{}, windowMin)
	f.submitWrites(120)
	for i, want := range []int{1, 2, 8, 29, 120} {
		f.queue.Pressure = Pressure(i) / 4
		f.expectRunning(t, fmt.Sprint("at pressure ", f.queue.Pressure), want)
	}
}

func TestReadsRestAfterStallsButWritesDoNot(t *testing.T) {
	f := newFixture(mem.DriverOptions{}, mib)
	f.queue.CommitStarted(4 * kib)
	f.queue.CommitEnded(0, 200e3)
	for range 2 {
		f.queue.CommitStarted(4 * kib)
		f.run(fsync)
		f.now += restPeriod / 2
		f.queue.CommitEnded(f.now-restPeriod/2, f.now)
	}
	f.queue.Submit(Read, 0, &core.DiskOp{Kind: core.DiskRead, File: f.file, Buf: aligned(4 * kib), Owner: f})
	f.expectRunning(t, "during the rest", 0)
	f.submitWrites(1)
	f.expectRunning(t, "with a write", 1)
	if f.now = f.queue.Due(); f.now != restPeriod+restNanos {
		t.Fatalf("the queue is due at %d ns, want the end of the rest", f.now)
	}
	f.expectRunning(t, "after the rest", 2)
}

func TestLineKeepsItsOrderWhenItsSumsWrap(t *testing.T) {
	s := NewScheduler(delayDefault, &node{}, nil)
	first := s.take(windowMax, 0)
	for i := range 3 * sumMask / (windowMax / costUnit) {
		second := s.take(windowMax, 0)
		if s.wait(&first, windowMin, 0) > 0 || s.wait(&second, windowMin, 0) == 0 {
			t.Fatalf("after %d pieces, want only the first in line to start", i)
		}
		s.finish(first)
		first = second
	}
}

// instantDisk lets a test complete the last submitted operation.
type instantDisk struct{ op *core.DiskOp }

func (d *instantDisk) Submit(op *core.DiskOp) bool { d.op = op; return true }

func TestQueueDoesNotAllocate(t *testing.T) {
	disk, scheduler := &instantDisk{}, NewScheduler(delayDefault, &node{}, nil)
	scheduler.Protect(0, Producers)
	q, op := scheduler.NewQueue(disk), link(func() {}, write(mib))
	allocations := testing.AllocsPerRun(10, func() {
		for q.Submit(Writeback, 0, op); disk.op != nil; q.Flush() {
			part := disk.op
			disk.op, part.N = part.Next, len(part.Buf)
			part.Owner.Complete(part)
		}
	})
	if allocations != 0 || op.N != mib {
		t.Errorf("%v allocations and %d bytes per write, want 0 and %d", allocations, op.N, mib)
	}
}

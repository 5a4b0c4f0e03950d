package disktest

import (
	"testing"
	"time"
	"unsafe"

	"github.com/pulsemq/pulsemq/core"
)

// OpsMax and FilesMax are the bounds that a Disk under test is opened with.
const (
	OpsMax   = 32
	FilesMax = 8
)

// Disk is a disk under test: a driver and a blocking core.FS for the same directory. It is opened
// on the thread that uses it.
type Disk struct {
	Driver core.DiskDriver
	FS     core.FS
	Waker  core.Waker // the driver's
}

// Run runs the suite. The open function must open a fresh disk on an empty directory with OpsMax
// and FilesMax, and register its own cleanup.
func Run(t *testing.T, open func(testing.TB) Disk) {
	for _, test := range []struct {
		name string
		run  func(*fixture)
	}{
		{"round trip", testRoundTrip},
		{"synchronous write", testSynchronousWrite},
		{"read past the end", testReadPastEnd},
		{"chain is in order", testChainOrder},
		{"chain stops at a failure", testChainStops},
		{"chain stops at a failed write", testChainStopsAtWrite},
		{"short read does not stop a chain", testShortReadInChain},
		{"concurrent chains", testConcurrentChains},
		{"longest chain", testLongestChain},
		{"submit refuses when full", testSubmitFull},
		{"results are fresh", testResultsAreFresh},
		{"contract", testContract},
		{"names", testNames},
		{"paths", testPaths},
		{"rename", testRename},
		{"unlinked file stays open", testUnlinked},
		{"allocate", testAllocate},
		{"truncate", testTruncate},
		{"open files are bounded", testFilesMax},
		{"waker ends a park", testWaker},
		{"park ends by itself", testParkTimeout},
		{"park ends with an operation", testParkCompletion},
		{"blocking view", testBlockingView},
		{"both views are one folder", testViewsAgree},
		{"model", testModel},
	} {
		t.Run(test.name, func(t *testing.T) { test.run(newFixture(t, open)) })
	}
}

// fixture is a test with its disk. It is the owner of every operation.
type fixture struct {
	*testing.T
	Disk
	ended []*core.DiskOp
	out   [5]*core.DiskOp // small, so that completions arrive over several Reaps
}

func newFixture(t *testing.T, open func(testing.TB) Disk) *fixture {
	return &fixture{T: t, Disk: open(t)}
}

// Complete collects the operations in order of completion.
func (f *fixture) Complete(op *core.DiskOp) { f.ended = append(f.ended, op) }

// chain links operations and makes the fixture their owner.
func (f *fixture) chain(ops ...*core.DiskOp) *core.DiskOp {
	for i, op := range ops {
		op.Owner = f
		op.Next = nil
		if i > 0 {
			ops[i-1].Next = op
		}
	}
	return ops[0]
}

// submit submits a chain and fails the test if the driver is full.
func (f *fixture) submit(ops ...*core.DiskOp) {
	f.Helper()
	if !f.Driver.Submit(f.chain(ops...)) {
		f.Fatalf("no room for %d operations with %d pending", len(ops), f.Driver.Pending())
	}
}

// turn is one turn of a shard's loop.
func (f *fixture) turn() {
	f.Helper()
	if err := f.Driver.Flush(); err != nil {
		f.Fatalf("Flush: %v", err)
	}
	n := f.Driver.Reap(f.out[:])
	for _, op := range f.out[:n] {
		op.Owner.Complete(op)
	}
	if n > 0 || f.Driver.Pending() == 0 {
		return
	}
	f.Waker.PrepareToPark()
	f.park(10 * time.Second)
	f.Waker.Unpark()
}

// park calls Driver.Park, which must succeed.
func (f *fixture) park(timeout time.Duration) {
	f.Helper()
	if err := f.Driver.Park(int64(timeout)); err != nil {
		f.Fatalf("Park: %v", err)
	}
}

// drain runs turns until nothing is pending.
func (f *fixture) drain() {
	f.Helper()
	deadline := time.Now().Add(30 * time.Second)
	for f.Driver.Pending() > 0 {
		f.turn()
		if time.Now().After(deadline) {
			f.Fatalf("%d operations never ended", f.Driver.Pending())
		}
	}
}

// do runs a chain to its end; the results are in the operations.
func (f *fixture) do(ops ...*core.DiskOp) {
	f.Helper()
	f.submit(ops...)
	f.drain()
}

// must runs a chain that must succeed, and returns its first operation.
func (f *fixture) must(ops ...*core.DiskOp) *core.DiskOp {
	f.Helper()
	f.do(ops...)
	for i, op := range ops {
		if op.Err != nil {
			f.Fatalf("operation %d, %s %q: %v", i, op.Kind, op.Path, op.Err)
		}
	}
	return ops[0]
}

func (f *fixture) create(path string) core.FileID {
	f.Helper()
	return f.must(&core.DiskOp{Kind: core.DiskCreate, Path: path}).File
}

func (f *fixture) close(file core.FileID) {
	f.Helper()
	f.must(&core.DiskOp{Kind: core.DiskClose, File: file})
}

// read returns what is in [offset, offset+length) of a file.
func (f *fixture) read(file core.FileID, offset int64, length int) []byte {
	f.Helper()
	op := f.must(&core.DiskOp{Kind: core.DiskRead, File: file, Offset: offset, Buf: Buffer(length)})
	return op.Buf[:op.N]
}

// Buffer returns length aligned bytes.
func Buffer(length int) []byte {
	raw := make([]byte, length+core.DiskAlignment)
	skip := -uintptr(unsafe.Pointer(unsafe.SliceData(raw))) % core.DiskAlignment
	return raw[skip : int(skip)+length : int(skip)+length]
}

// filled returns length aligned bytes of one value.
func filled(length int, value byte) []byte {
	buf := Buffer(length)
	for i := range buf {
		buf[i] = value
	}
	return buf
}

// Shorthand constructors for operations.

func write(file core.FileID, offset int64, buf []byte) *core.DiskOp {
	return &core.DiskOp{Kind: core.DiskWrite, File: file, Offset: offset, Buf: buf}
}

func read(file core.FileID, offset int64, length int) *core.DiskOp {
	return &core.DiskOp{Kind: core.DiskRead, File: file, Offset: offset, Buf: Buffer(length)}
}

func sync(file core.FileID) *core.DiskOp { return &core.DiskOp{Kind: core.DiskSync, File: file} }

func named(kind core.DiskOpKind, path string) *core.DiskOp {
	return &core.DiskOp{Kind: kind, Path: path}
}

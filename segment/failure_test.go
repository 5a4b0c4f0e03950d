package segment

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

// An entry that bypassed the journal is rolled back, not acked, if its segment's fsync fails. The
// segment is closed, and later entries have a higher term and generation. Entries in the journal
// survive.
func TestFailedSegmentSyncRollsBack(t *testing.T) {
	testFailedSegment(t, core.DiskSync)
}

func TestFailedSegmentWriteRollsBack(t *testing.T) {
	testFailedSegment(t, core.DiskWrite)
}

func testFailedSegment(t *testing.T, kind core.DiskOpKind) {
	r := newFixture(t, nil)
	o := r.serve(16)[0]
	o.append(2, 100)
	r.settle()
	o.append(1, 100<<10)
	r.settle()
	o.append(3, 100)
	r.settle()
	durable := o.log.DurableOffset()
	term, generation := o.log.Term(), o.log.Generation()
	segment := o.log.active().header.Segment
	fault := r.fs.Inject(&mem.Fault{Kind: kind, Path: "topics/*.log"})
	o.append(1, 100<<10)
	r.until("the fault", func() bool { return fault.Hits() == 1 })
	r.until("the roll back", func() bool { return len(o.rolled) == 1 })
	if o.rolled[0] != durable || o.log.EndOffset() != durable || o.log.DurableOffset() != durable {
		t.Fatalf("rolled back to %d, the log ends at %d, durable %d; want %d", o.rolled[0],
			o.log.EndOffset(), o.log.DurableOffset(), durable)
	}
	if o.rollErr == nil {
		t.Fatal("no reason was given")
	}
	if o.log.Term() <= term || o.log.Generation() <= generation {
		t.Fatalf("term %d and generation %d after the failure, %d and %d before", o.log.Term(),
			o.log.Generation(), term, generation)
	}
	if r.store.stats.Failures != 1 {
		t.Fatalf("%d failures counted", r.store.stats.Failures)
	}
	o.append(4, 100)
	r.settle()
	r.tick(2e9) // wait out the failure backoff
	o.append(1, 90<<10)
	r.settle()
	if o.log.DurableOffset() != o.log.EndOffset() {
		t.Fatalf("durable %d of %d after the failure", o.log.DurableOffset(), o.log.EndOffset())
	}
	if got := o.log.active().header.Segment; got == segment {
		t.Fatal("the failed segment is still written to")
	}
	o.check(0)
	want := o.history
	r.crash(5, mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop, InFlight: mem.FateDrop})
	o = r.open(16)
	if len(o.history) != len(want) || o.log.EndOffset() != want[len(want)-1].next {
		t.Fatalf("after the crash %d batches up to %d, want %d up to %d", len(o.history),
			o.log.EndOffset(), len(want), want[len(want)-1].next)
	}
	r.store.Start()
	o.check(0)
	if len(o.log.CorruptRanges()) > 0 {
		t.Fatalf("called damaged: %+v", o.log.CorruptRanges())
	}
}

// A log rejects appends while it rolls back to its durable point.
func TestFailingLogAcceptsNothing(t *testing.T) {
	r := newFixture(t, nil)
	o := r.serve(16)[0]
	o.append(1, 100)
	r.settle()
	o.append(1, 100<<10)
	r.settle()
	fault := r.fs.Inject(&mem.Fault{Kind: core.DiskSync, Path: "topics/*.log"})
	o.append(1, 100<<10)
	for fault.Hits() == 0 {
		r.store.Flush(r.clock.mono)
		r.reap()
	}
	if err := o.tryAppend(1, 10, core.DurabilitySync); !errors.Is(err, ErrLogFailed) {
		t.Fatalf("an append to a failing log: %v", err)
	}
	r.settle()
	o.append(1, 10)
}

// A failed journal write or fsync is fatal, so no write with an unknown outcome is acked.
func TestJournalFailureIsFatal(t *testing.T) {
	for _, kind := range []core.DiskOpKind{core.DiskWrite, core.DiskSync} {
		r := newFixture(t, nil)
		o := r.serve(16)[0]
		o.append(1, 100)
		r.settle()
		durable := o.log.DurableOffset()
		r.fs.Inject(&mem.Fault{Kind: kind, Path: "*.jnl"})
		o.append(1, 100)
		r.settle()
		if !errors.Is(r.store.Err(), ErrJournalFailed) {
			t.Fatalf("after a failed %s: %v", kind, r.store.Err())
		}
		if o.log.DurableOffset() != durable || o.log.WrittenOffset() != durable {
			t.Fatalf("acked up to %d and %d after a failed %s, want %d", o.log.DurableOffset(),
				o.log.WrittenOffset(), kind, durable)
		}
		if err := o.tryAppend(1, 10, core.DurabilitySync); err == nil {
			t.Fatal("an append after the journal failed")
		}
	}
}

// On a full disk, appends are rejected and acked records stay readable. Appends resume once space
// is freed.
func TestFullDiskRecovers(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.store.FreeBytesLow, o.store.FreeBytesHigh = 2<<20, 3<<20
	})
	o := r.serve(16)[0]
	o.append(1, 100)
	r.settle()
	r.settle()
	_, free, _ := r.fs.Space()
	total, _, _ := r.fs.Space()
	r.fs.SetCapacity(total - free + 256<<10)
	var err error
	for range 200 {
		r.tick(1e9)
		if err = o.tryAppend(1, 100<<10, core.DurabilitySync); err != nil &&
			!errors.Is(err, ErrLogFailed) {
			break
		}
		r.settle()
	}
	if !errors.Is(err, core.ErrDiskFull) {
		t.Fatalf("appends on a full disk: %v", err)
	}
	o.check(0)
	durable := o.log.DurableOffset()
	if err := r.store.Trim(o.log, 1); err != nil {
		t.Fatalf("a trim on a full disk: %v", err)
	}
	r.settle()
	if o.log.StartOffset() != 1 {
		t.Fatalf("the log starts at %d after the trim", o.log.StartOffset())
	}
	// The same applies when the store starts on a full disk.
	r.crash(1, mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop, InFlight: mem.FateDrop})
	total, free, _ = r.fs.Space()
	r.fs.SetCapacity(total - free + 64<<10)
	o = r.open(16)
	r.store.Start()
	if o.log.EndOffset() < durable {
		t.Fatalf("started while full the log ends at %d, %d was acked", o.log.EndOffset(), durable)
	}
	r.tick(6e9)
	if err := o.tryAppend(1, 100, core.DurabilitySync); !errors.Is(err, core.ErrDiskFull) {
		t.Fatalf("an append on a disk that was full at the start: %v", err)
	}
	r.fs.SetCapacity(1 << 30)
	r.tick(6e9)
	r.tick(6e9)
	o.append(1, 100)
	o.append(1, 100<<10)
	r.settle()
	if o.log.DurableOffset() != o.log.EndOffset() {
		t.Fatalf("durable %d of %d after space returned", o.log.DurableOffset(), o.log.EndOffset())
	}
	o.check(o.log.StartOffset())
}

// A read error affects only its own offset range, and only while it persists.
func TestReadErrorAffectsOnlyItsRange(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) { o.store.IdleNanos = 1e9 })
	o := r.serve(16)[0]
	for range 4 {
		o.append(1, 70<<10)
		r.settle()
	}
	r.tick(2e9)
	r.tick(2e9)
	if o.log.chunks.len() > 0 {
		t.Fatal("the idle log still holds chunks")
	}
	r.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: "topics/*.log"})
	_, err := o.read(0, o.log.EndOffset(), 64<<10)
	if !errors.Is(err, ErrReadFailed) {
		t.Fatalf("got %v, want a read error", err)
	}
	o.check(0)
}

// A failed segment write also discards the pending state snapshot that depends on it. A new
// snapshot is taken later, and a clean shutdown does not wait for the discarded one.
func TestFailedWriteDiscardsThePendingStateFile(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) { o.store.StateBytes = 1 << 10 })
	o := r.serve(1)[0]
	o.append(1, 4000)
	r.settle()
	fault := r.fs.Inject(&mem.Fault{Kind: core.DiskCreate, Path: "topics/*"})
	r.tick(1e6)
	if fault.Hits() != 1 {
		t.Fatal("no state was on its way")
	}
	for range 5 {
		r.tick(2e9)
	}
	o.append(1, 4000)
	for range 3 {
		r.tick(1e9)
	}
	if r.store.Stats().StatesWritten == 0 {
		t.Error("no state is written any more")
	}
	r.stop()
}

// A failed state write is retried but logged only once. It is logged again if it recurs after a
// successful write.
func TestStateFileFailureIsReportedOnce(t *testing.T) {
	var out bytes.Buffer
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.store.StateBytes = 1 << 10
		o.said = slog.New(slog.NewTextHandler(&out, nil))
	})
	o := r.serve(1)[0]
	for round := 1; round <= 2; round++ {
		fault := r.fs.Inject(&mem.Fault{Path: "*" + format.StateExtension + ".new", Count: -1})
		o.append(1, 4000)
		r.settle()
		for range 20 {
			r.tick(2e9)
		}
		if reported := strings.Count(out.String(),
			"cannot write a state file"); fault.Hits() < 5 || reported != round {
			t.Fatalf("round %d: failed %d times, told %d times: %s", round, fault.Hits(), reported,
				out.String())
		}
		r.fs.ClearFaults()
		r.tick(2e9)
		if r.store.Stats().StatesWritten != uint64(round) {
			t.Fatalf("round %d: %d states are written", round, r.store.Stats().StatesWritten)
		}
	}
}

// A failed preallocation (as on a full disk) or a failed open leaves no hole, duplicate frame or
// dangling index entry in the segment. Durable records are readable from disk immediately, after
// the disk recovers, and after a power failure.
func TestFailedChainLeavesNoHole(t *testing.T) {
	long(t)
	for _, kind := range []core.DiskOpKind{core.DiskAllocate, core.DiskOpen} {
		for _, level := range []core.Durability{core.DurabilitySync, core.DurabilityBatch,
			core.DurabilityNone} {
			for _, size := range []int{20 << 10, 100 << 10} {
				t.Run(fmt.Sprintf("%s %s %d", kind, level, size), func(t *testing.T) {
					testFailedChain(t, kind, level, size)
				})
			}
		}
	}
}

func testFailedChain(t *testing.T, kind core.DiskOpKind, level core.Durability, size int) {
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.store.FlushBytes, o.store.CacheBytes, o.store.OpenFiles, o.log.Durability = 64<<10, 1, 1,
			level
	})
	owners := r.serve(16, 17)
	o := owners[0]
	put := func() error { return o.tryAppend(1, size, level) }
	for o.log.EndOffset() < 8 { // the segment exists and has unsynced frames
		if err := put(); err != nil {
			t.Fatal(err)
		}
		r.settle()
	}
	err := error(nil) // EIO
	if kind == core.DiskAllocate {
		err = core.ErrDiskFull
	}
	if kind == core.DiskOpen {
		for o.log.active().file != 0 { // until another log's file evicts it
			owners[1].append(1, 100<<10)
			r.settle()
		}
	}
	fault := r.fs.Inject(&mem.Fault{Kind: kind, Path: "topics/*.log", Err: err})
	for n := 0; fault.Hits() == 0; n++ {
		if n == 200 {
			t.Fatal("the fault did not come")
		}
		_ = put()
		r.settle()
	}
	o.check(0)
	for range 6 {
		r.tick(2e9) // wait out the failure backoff
		if err := put(); err != nil && !errors.Is(err, core.ErrDiskFull) {
			t.Fatal(err)
		}
		r.settle()
		o.check(0)
	}
	r.verify()
	want, durable := o.history, o.log.DurableOffset()
	r.crash(5, mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop, InFlight: mem.FateDrop})
	o = r.open(16)
	r.open(17)
	r.store.Start()
	if len(o.log.CorruptRanges()) > 0 {
		t.Fatalf("called damaged: %+v", o.log.CorruptRanges())
	}
	end := o.log.EndOffset()
	if end < durable {
		t.Fatalf("after the crash the log ends at %d, and %d was durable", end, durable)
	}
	var bytes []byte
	for _, b := range want {
		if b.next <= end {
			bytes = append(bytes, b.bytes...)
		}
	}
	if got, err := o.read(0, end, 256<<10); err != nil || string(got) != string(bytes) {
		t.Fatalf("after the crash: %d bytes, want %d: %s (%v)", len(got), len(bytes),
			firstDifference(got, bytes), err)
	}
}

// While the disk is full, every segment write fails before it writes anything. The segment later
// continues without a hole, and the retries do not bump the term, because nothing was lost.
func TestFullDiskLeavesNoHoles(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) { o.log.SegmentBytes = 8 << 20 })
	o := r.serve(16)[0]
	o.append(1, 80<<10)
	r.settle()
	for range 10 {
		o.append(1, 100<<10)
		r.settle()
	}
	g := o.log.active()
	position, segments := g.position, len(o.log.segments)
	o.append(1, 40<<10) // journaled; reaches the segment when a flush is requested
	r.settle()
	term := o.log.Term()
	full := r.fs.Inject(&mem.Fault{Kind: core.DiskAllocate, Path: "topics*", Count: -1,
		Err: core.ErrDiskFull})
	g.allocated = g.position // so that the next write needs an extent
	for range 10 {
		r.store.logs.requestFlush(o.log, o.log.LastIndex())
		r.tick(2e9)
	}
	if full.Hits() < 5 {
		t.Fatalf("%d tries", full.Hits())
	}
	if o.log.Term() != term || len(o.rolled) > 0 {
		t.Errorf("term %d after tries that lost nothing, %d before; rolled back %v", o.log.Term(),
			term, o.rolled)
	}
	r.fs.ClearFaults()
	r.tick(2e9)
	r.store.logs.requestFlush(o.log, o.log.LastIndex())
	r.tick(2e9)
	if g := o.log.active(); len(o.log.segments) != segments || g.position <= position ||
		g.position > position+64<<10 {
		t.Errorf("the segment goes on at %d, it ended at %d; %d segments, %d before", g.position,
			position, len(o.log.segments), segments)
	}
	o.check(0)
	r.stop()
	r.verify()
	r.kill(0)
	history := o.history
	o = r.open(16)
	r.store.Start()
	o.history = history
	o.check(0)
}

// Data after a failed segment's durable point is never read again, even if it is on disk, because
// its offsets have been reused.
func TestFailedSegmentIsReadUpToItsDurablePoint(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) { o.store.IdleNanos = 1e9 })
	o := r.serve(16)[0]
	o.append(1, 100<<10) // creates the segment
	r.settle()
	o.append(1, 100<<10)
	r.settle()
	durable := o.log.SizeBytes()
	r.fs.Inject(&mem.Fault{Kind: core.DiskSync, Path: "topics/*.log"})
	for range 3 {
		o.append(1, 70<<10)
	}
	r.until("the roll back", func() bool { return len(o.rolled) == 1 })
	// Discarded frames no longer count toward the log size that retention uses.
	if size := o.log.SizeBytes(); size != durable {
		t.Fatalf("the log holds %d bytes after the roll back, %d are durable", size, durable)
	}
	r.tick(2e9)
	for range 3 {
		o.append(1, 80<<10)
		r.settle()
	}
	for range 5 {
		r.tick(2e9)
	}
	if o.log.chunks.len() > 0 || len(o.log.segments) != 2 {
		t.Fatalf("%d chunks in memory, %d segments: this is about reading from the disk",
			o.log.chunks.len(), len(o.log.segments))
	}
	o.check(0)
	for _, b := range o.history {
		if got := r.lookup(o.log, batchTimestamp(b)); got.Offset != b.base {
			t.Fatalf("the record at %d is found at %d", b.base, got.Offset)
		}
	}
}

func TestAFullDiskIsNotCountedAsFailing(t *testing.T) {
	r := newFixture(t, nil)
	o := r.serve(16)[0]
	o.append(1, 100<<10)
	r.settle()
	fault := r.fs.Inject(&mem.Fault{Kind: core.DiskWrite, Path: "topics/*.log", Err: core.ErrDiskFull})
	o.append(1, 100<<10)
	r.until("the fault", func() bool { return fault.Hits() == 1 })
	if r.settle(); r.store.stats.Failures != 0 {
		t.Fatalf("%d failures were counted, want none", r.store.stats.Failures)
	}
}

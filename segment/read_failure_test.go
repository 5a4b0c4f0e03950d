package segment

import (
	"errors"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

// coldFixture returns a log that is not in memory, and one of its ended segments.
func coldFixture(t *testing.T) (*fixture, *storeFixtureOwner, *segment, func() string) {
	r, owners, lines := scrubFixture(t, nil)
	r.tick(2e9)
	r.tick(2e9)
	return r, owners[1], owners[1].log.segments[1], lines.String
}

func TestAnOutageOfTheDiskIsReportedAndForgotten(t *testing.T) {
	r, o, g, lines := coldFixture(t)
	r.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: g.path, Count: -1})
	o.verify() // not even an operator's scrub makes readers skip the records
	r.tick(readFailureNanos)
	logged := strings.Count(lines(), "a disk read failed")
	for range 100 {
		if _, err := o.read(g.header.BaseOffset, g.next, 64<<10); !errors.Is(err, ErrReadFailed) {
			t.Fatalf("got %v, want a read error", err)
		}
	}
	if !r.store.Stats().ReadsFailing || strings.Count(lines(), "a disk read failed") > logged+1 || logged == 0 ||
		strings.Contains(lines(), "bad magic") {
		t.Errorf("want the metric and one line about the disk, got:\n%s", lines())
	}
	if len(o.log.CorruptRanges()) == 0 {
		t.Fatal("the scrub has listed nothing")
	}
	r.fs.ClearFaults()
	for range 30 {
		r.tick(1e9)
	}
	if failing := r.store.Stats().ReadsFailing; failing || len(o.log.CorruptRanges()) > 0 {
		t.Errorf("after the outage, reads are failing: %t, and %v are listed", failing, o.log.CorruptRanges())
	}
	o.check(0)
}

// A listed range starts a repair, and makes a leader hand over.
func TestAScrubListsOnlyLastingReadErrors(t *testing.T) {
	for name, fault := range map[string]mem.Fault{"a file": {}, "a block": {Start: 8 << 10, End: 9 << 10}} {
		for _, operator := range []bool{false, true} {
			for seconds, want := range map[int]uint64{15: 0, 30: 1} {
				r, o, g, _ := coldFixture(t)
				fault := r.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: g.path, Count: -1, Start: fault.Start, End: fault.End})
				if r.store.Rescan(o.log); operator {
					r.store.Verify(o.log)
				}
				for i := range 600 {
					if r.tick(1e8); i == 10*seconds {
						r.fs.ClearFaults()
					}
				}
				if got := r.store.Stats().Corruptions; got != want || fault.Hits() == 0 || o.log.scrub.requested {
					t.Errorf("%s failed for %d seconds (operator: %t): got %d corrupt ranges, want %d; still scrubbing: %t",
						name, seconds, operator, got, want, o.log.scrub.requested)
				}
			}
		}
	}
}

// retryReads reads a whole log once a second, as its consumers would, and returns the last error.
func (o *storeFixtureOwner) retryReads(seconds int) (err error) {
	for range seconds {
		o.fixture.tick(1e9)
		o.fixture.settle()
		_, err = o.read(0, o.log.EndOffset(), 64<<10)
	}
	return err
}

func TestABadSectorAffectsOnlyItsOffsets(t *testing.T) {
	for _, withIndex := range []bool{true, false} {
		for block := int64(1); ; block++ {
			r, o, g, _ := coldFixture(t)
			if r.store.indexes.drop(g); !withIndex {
				if err := r.fs.Remove(g.stem() + format.IndexExtension); err != nil {
					t.Fatal(err)
				}
			}
			at := block * core.DiskAlignment
			if at >= g.position {
				break
			}
			r.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: g.path, Count: -1, Start: at, End: at + 512})
			wantOthersReadable := func(first, next core.Offset) {
				t.Helper()
				_, before := o.read(0, first, 64<<10)
				_, after := o.read(next, o.log.EndOffset(), 64<<10)
				if before != nil || after != nil {
					t.Fatalf("block %d: the reads around [%d, %d) fail with %v and %v", block, first, next, before, after)
				}
			}
			if err := o.retryReads(2); !errors.Is(err, ErrReadFailed) || len(g.suspectHoles) != 1 {
				t.Fatalf("block %d: got %v and the holes %v, want a read error and one hole", block, err, g.suspectHoles)
			}
			wantOthersReadable(g.suspectHoles[0].OffsetFirst, g.suspectHoles[0].OffsetNext)
			if err := o.retryReads(15); !errors.Is(err, ErrReadFailed) {
				t.Fatalf("block %d: got %v after 17 seconds, want a read error", block, err)
			}
			err := o.retryReads(10)
			lost, ok := errors.AsType[*CorruptError](err)
			if !ok || len(o.log.CorruptRanges()) != 1 {
				t.Fatalf("block %d: got %v and %v are listed, want a corrupt range", block, err, o.log.CorruptRanges())
			}
			wantOthersReadable(lost.Start, lost.Next)
			r.fs.ClearFaults()
			o.check(0)
			if _ = o.retryReads(12); len(o.log.CorruptRanges())+len(g.badSectors.Holes()) > 0 {
				t.Fatalf("block %d: it is readable again, but still listed in %v and %v", block, o.log.CorruptRanges(), g.badSectors)
			}
		}
	}
}

func TestNoOutageIsTakenForABadSector(t *testing.T) {
	for name, fails := range map[string]func(second int) *mem.Fault{
		"the whole file": func(int) *mem.Fault { return &mem.Fault{} },
		"a stripe":       func(int) *mem.Fault { return &mem.Fault{Start: 8 << 10, End: 72 << 10} },
		"a block that sometimes works": func(second int) *mem.Fault {
			if second%15 == 0 {
				return nil
			}
			return &mem.Fault{Start: 8 << 10, End: 9 << 10}
		},
		"one block, and sometimes all": func(second int) *mem.Fault {
			if second%15 == 0 {
				return &mem.Fault{}
			}
			return &mem.Fault{Start: 8 << 10, End: 9 << 10}
		},
	} {
		t.Run(name, func(t *testing.T) {
			r, owners, _ := scrubFixture(t, func(o *storeFixtureOptions) { o.log.SegmentBytes = 128 << 10 })
			r.tick(2e9)
			r.tick(2e9)
			o := owners[1]
			for second := range 120 {
				r.fs.ClearFaults()
				f := fails(second)
				if f != nil {
					f.Kind, f.Path, f.Count = core.DiskRead, o.log.segments[0].path, -1
					r.fs.Inject(f)
				}
				if err := o.retryReads(1); f != nil && !errors.Is(err, ErrReadFailed) {
					t.Fatalf("got %v after %d seconds, want a read error", err, second)
				}
			}
			r.fs.ClearFaults()
			o.check(0)
		})
	}
}

func TestAnOperatorsScrubConfirmsAWideHole(t *testing.T) {
	r, owners, _ := scrubFixture(t, func(o *storeFixtureOptions) { o.log.SegmentBytes = 128 << 10 })
	o := owners[1]
	r.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: o.log.segments[0].path, Count: -1, Start: 8 << 10, End: 72 << 10})
	r.store.scrubber.requestLog(o.log)
	if err := o.retryReads(60); !errors.Is(err, ErrReadFailed) {
		t.Fatalf("got %v after an automatic scrub, want a read error", err)
	}
	if listed, stats := o.log.ListedCorruption(), r.store.Stats(); len(listed) > 0 || stats.Corruptions+stats.ScrubRecords > 0 {
		t.Errorf("an automatic scrub has listed %v and counted %d corrupt ranges", listed, stats.Corruptions)
	}
	if !r.store.Stats().ReadsFailing || len(o.log.CorruptRanges()) != 1 || !o.log.MayLackMore() {
		t.Error("the range must raise the alert, start a repair and hold up a move")
	}
	o.verify()
	if _, ok := errors.AsType[*CorruptError](o.retryReads(1)); !ok || len(o.log.ListedCorruption()) != 1 || r.store.Stats().Corruptions != 1 {
		t.Error("the range is not reported as corrupt")
	}
}

func TestASectorThatHasRecoveredIsNotSkippedInALaterOutage(t *testing.T) {
	r, o, g, _ := coldFixture(t)
	r.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: g.path, Count: -1, Start: core.DiskAlignment, End: core.DiskAlignment + 1})
	o.verify()
	_, err := o.read(0, g.next, 64<<10)
	lost, ok := errors.AsType[*CorruptError](err)
	if !ok {
		t.Fatalf("got %v, want a corrupt range", err)
	}
	r.fs.ClearFaults()
	o.verify()
	r.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: g.path, Count: -1})
	if _, err := o.read(lost.Start, g.next, 64<<10); !errors.Is(err, ErrReadFailed) {
		t.Errorf("got %v, want a read error", err)
	}
}

func TestABadSectorInTheTailIsNotTruncated(t *testing.T) {
	r := newFixture(t, nil)
	o := r.serve(1)[0]
	for _, bytes := range []int{100, 100 << 10, 100 << 10} { // the large batches bypass the journal
		o.append(1, bytes)
		r.settle()
	}
	acked, at := o.log.DurableOffset(), o.log.active().position-2*core.DiskAlignment
	c := r.branch(r.fs.Kill(0))
	c.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: "topics/*.log", Count: -1, Start: at, End: at + 1})
	if _, err := c.tryOpen(1); !errors.Is(err, format.ErrUnreadable) {
		t.Fatalf("got %v, want a read error", err)
	}
	c.fs.ClearFaults()
	c.kill(1)
	if end := c.open(1).log.DurableOffset(); end != acked {
		t.Errorf("the log ends at %d, want %d", end, acked)
	}
}

func TestStartupSkipsNoEntryAfterATemporaryReadError(t *testing.T) {
	for skip := range 40 {
		r := newFixture(t, nil)
		o := r.serve(1)[0]
		for range 6 {
			o.append(1, 70<<10)
			r.settle()
		}
		r.stop()
		if err := format.RemoveIfExists(r.fs, o.log.active().stem()+format.StateExtension); err != nil {
			t.Fatal(err)
		}
		r.start()
		at := int64(1+skip) * core.DiskAlignment
		fault := r.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: "topics/*.log", Count: 2, Start: at, End: at + 1})
		if lost := r.open(1).log.CorruptRanges(); fault.Hits() != 2 || len(lost) > 0 {
			t.Fatalf("after %d read errors at byte %d, startup has skipped %v", fault.Hits(), at, lost)
		}
	}
}

func TestAFailedOpenCountsAsAFailedWrite(t *testing.T) {
	r := newFixture(t, nil)
	o := r.serve(1)[0]
	writeToSegment := func() {
		o.append(1, 100)
		r.settle()
		r.store.logs.requestFlush(o.log, o.log.index)
		r.settle()
	}
	writeToSegment()
	r.store.files.close(o.log.active())
	fault := r.fs.Inject(&mem.Fault{Kind: core.DiskOpen, Path: "topics/*.log"})
	writeToSegment()
	if fault.Hits() != 1 || r.store.stats.Failures != 1 {
		t.Errorf("%d opens failed and %d failures were counted, want 1 of each", fault.Hits(), r.store.stats.Failures)
	}
}

// The check of a hole belongs to its store, and no read on another shard would start a new one.
func TestALogStaysOnItsShardWhileAHoleIsBeingChecked(t *testing.T) {
	r, o, g, _ := coldFixture(t)
	r.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: g.path, Count: -1, Start: 2 * core.DiskAlignment, End: 2*core.DiskAlignment + 512})
	if err := o.retryReads(5); len(g.suspectHoles) == 0 || r.store.CanMove(o.log) {
		t.Fatalf("the log can move: %t, with the holes %v after %v", r.store.CanMove(o.log), g.suspectHoles, err)
	}
	r.fs.ClearFaults()
	if err := o.retryReads(5); err != nil || !r.store.CanMove(o.log) {
		t.Errorf("the log can move: %t, after its sector has recovered and a read returned %v", r.store.CanMove(o.log), err)
	}
}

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
	for range 100 {
		if _, err := o.read(g.header.BaseOffset, g.next, 64<<10); !errors.Is(err, ErrReadFailed) {
			t.Fatalf("got %v, want a read error", err)
		}
	}
	if !r.store.Stats().ReadsFailing || strings.Count(lines(), "a disk read failed") != 1 || strings.Contains(lines(), "bad magic") {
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

func TestOnlyAnOperatorsScrubLetsReadersSkipABadSector(t *testing.T) {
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
			r.store.scrubber.requestLog(o.log)
			for range 100 {
				r.tick(1e9)
			}
			if _, err := o.read(0, g.next, 64<<10); !errors.Is(err, ErrReadFailed) {
				t.Fatalf("block %d: got %v after an automatic scrub, want a read error", block, err)
			}
			o.verify()
			_, err := o.read(0, g.next, 64<<10)
			lost, ok := errors.AsType[*CorruptError](err)
			if !ok {
				t.Fatalf("block %d: got %v, want a corrupt range", block, err)
			}
			_, before := o.read(0, lost.Start, 64<<10)
			_, after := o.read(lost.Next, o.log.EndOffset(), 64<<10)
			if before != nil || after != nil {
				t.Fatalf("block %d: the reads around %v fail with %v and %v", block, lost, before, after)
			}
			r.fs.ClearFaults()
			o.check(0)
		}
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

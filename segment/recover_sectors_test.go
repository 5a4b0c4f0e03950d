package segment

import (
	"errors"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

// replayedSegments returns a restarted store. Its logs 1 and 2 have two segments each, which recovery must scan.
func replayedSegments(t *testing.T) (r *fixture, paths []string) {
	r = newFixture(t, func(o *storeFixtureOptions) { o.store.ScrubNanos = -1 })
	owners := r.serve(1, 2)
	for i := range 8 {
		for _, o := range owners {
			o.log.writing.rollWanted = i == 4
			o.append(1, 70<<10)
		}
		r.settle()
	}
	r.stop()
	for _, o := range owners {
		for _, g := range o.log.segments {
			paths = append(paths, g.path)
			if err := format.RemoveIfExists(r.fs, g.statePath()); err != nil {
				t.Fatal(err)
			}
		}
	}
	if len(paths) != 4 {
		t.Fatalf("got the segments %v, want 4", paths)
	}
	r.start()
	return r, paths
}

// secondsToReopen starts a store whose logs all fail to open, and retries them once a second. It returns when each has
// been recovered, or 0 if that takes over a minute.
func (r *fixture) secondsToReopen(eachSecond func(int), ids ...core.PartitionID) (seconds []int) {
	r.t.Helper()
	var list []LogRequest
	for _, id := range ids {
		list = append(list, LogRequest{Identity: fixtureIdentity(id), Options: r.options.log,
			Owner: &storeFixtureOwner{fixture: r, id: id}})
	}
	r.store.OpenLogs(list)
	var unopened []*UnopenedLog
	for i := range list {
		if unopened = append(unopened, list[i].Unopened()); !unopened[i].Temporary() {
			r.t.Fatalf("startup returned %v, want a read error", list[i].Err)
		}
	}
	if err := r.hold(); err != nil {
		r.t.Fatal(err)
	}
	r.store.Start()
	seconds = make([]int, len(ids))
	for second := 1; second <= 60; second++ {
		eachSecond(second)
		r.tick(1e9)
		for i, u := range unopened {
			if seconds[i] == 0 && r.recoverLog(u, list[i].Owner) != nil {
				seconds[i] = second
			}
		}
	}
	return seconds
}

func badSector(path string, at int64) *mem.Fault {
	return &mem.Fault{Kind: core.DiskRead, Path: path, Count: -1, Start: at, End: at + 1}
}

func TestStartupTakesNoFewErrorsForABadSector(t *testing.T) {
	for count := 1; count < 12; count++ {
		r, paths := replayedSegments(t)
		fault := badSector(paths[0], 100<<10)
		fault.Count = count
		r.fs.Inject(fault)
		if o, err := r.tryOpen(1); err == nil && len(o.log.CorruptRanges()) > 0 || err != nil && !errors.Is(err, format.ErrUnreadable) {
			t.Fatalf("after %d errors, startup has skipped entries or returned %v", count, err)
		}
	}
}

func TestAllBadSectorsOfStartupAreConfirmedTogether(t *testing.T) {
	r, paths := replayedSegments(t)
	for _, path := range paths {
		r.fs.Inject(badSector(path, core.DiskAlignment))
		r.fs.Inject(badSector(path, 160<<10))
	}
	if got := r.secondsToReopen(func(int) {}, 1, 2); !slices.Equal(got, []int{22, 22}) {
		t.Errorf("the logs opened after %v seconds, want 22 each", got)
	}
}

func TestReopeningTakesNoOutageForABadSector(t *testing.T) {
	for name, fails := range map[string]func(path string, second int) *mem.Fault{
		"a stripe": func(path string, _ int) *mem.Fault {
			return &mem.Fault{Kind: core.DiskRead, Path: path, Count: -1, Start: 8 << 10, End: 72 << 10}
		},
		"one block, and sometimes all": func(path string, second int) *mem.Fault {
			if second%15 == 14 {
				return &mem.Fault{Kind: core.DiskRead, Path: path, Count: -1}
			}
			return badSector(path, 100<<10)
		},
	} {
		r, paths := replayedSegments(t)
		inject := func(second int) {
			r.fs.ClearFaults()
			r.fs.Inject(fails(paths[0], second))
		}
		if inject(0); r.secondsToReopen(inject, 1)[0] != 0 {
			t.Errorf("%s: the log has opened without some entries", name)
		}
	}
}

func TestOpenLogWaitsForTheVerdictOnASector(t *testing.T) {
	for healsAfter, wantLost := range map[int]int{5: 0, 100: 1} {
		r, paths := replayedSegments(t)
		r.fs.Inject(badSector(paths[0], 100<<10))
		seconds := 0
		r.store.options.Sleep = func(nanos int64) {
			if seconds++; seconds == healsAfter {
				r.fs.ClearFaults()
			}
			r.clock.advance(nanos)
		}
		if lost := r.open(1).log.CorruptRanges(); len(lost) != wantLost || seconds != min(healsAfter, 20) {
			t.Errorf("with a sector that heals after %d seconds, startup took %d and skipped %v", healsAfter, seconds, lost)
		}
	}
}

func TestAConfirmedBadSectorInTheTailIsNotTruncated(t *testing.T) {
	r := newFixture(t, nil)
	o := r.serve(1)[0]
	for _, bytes := range []int{100, 100 << 10, 100 << 10} { // the large batches bypass the journal
		o.append(1, bytes)
		r.settle()
	}
	at := o.log.active().position - 2*core.DiskAlignment
	r.kill(0)
	r.fs.Inject(badSector("topics/*.log", at))
	if seconds := r.secondsToReopen(func(int) {}, 1)[0]; seconds != 0 {
		t.Errorf("the log has opened without its end after %d seconds", seconds)
	}
}

// The manual has the operator replace a segment with a copy that has zeros for the unreadable blocks.
func TestALogOpensOnceItsUnreadableBlocksAreZeros(t *testing.T) {
	const stripe = 64 << 10
	for _, test := range []struct {
		name       string
		segment    int
		start, end int64 // from the end of the file if start is negative
	}{
		{"a stripe", 0, 8 << 10, 8<<10 + stripe},
		{"a header", 0, 0, format.FileHeaderBytes},
		{"the first stripe", 0, 0, stripe},
		{"the last segment's header", 1, 0, format.FileHeaderBytes},
		{"the last segment's first stripe", 1, 0, stripe},
		{"the end of the log", 1, -stripe, 0},
	} {
		t.Run(test.name, func(t *testing.T) {
			r := newFixture(t, func(o *storeFixtureOptions) { o.store.ScrubNanos = -1 })
			o := r.serve(1)[0]
			for i := range 8 {
				o.log.writing.rollWanted = i == 4
				o.append(1, 70<<10)
				r.settle()
			}
			g := o.log.segments[test.segment]
			r.stop()
			if test.start < 0 {
				test.start, test.end = g.position+test.start, g.position
			}
			f, err := r.fs.Open(g.path)
			if err != nil {
				t.Fatal(err)
			}
			_, err = f.WriteAt(make([]byte, test.end-test.start), test.start)
			if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
				t.Fatal(err)
			}
			r.start()
			o = r.open(1)
			r.store.Start()
			lost := 0
			for offset := range core.Offset(8) {
				if _, err := o.readConfirmed(offset, offset+1, 128<<10); errors.As(err, new(*CorruptError)) {
					lost++
				} else if err != nil {
					t.Fatalf("offset %d: %v", offset, err)
				}
			}
			if lost > 1 || o.log.EndOffset() != 8 {
				t.Errorf("%d messages are lost and the log ends at %d, want at most 1 and 8", lost, o.log.EndOffset())
			}
		})
	}
}

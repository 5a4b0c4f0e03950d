package segment

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/inspect"
)

// uncompactedLog is a stopped store with a log that has never been compacted.
type uncompactedLog struct {
	*fixture
	live map[string]string // the keys that are not deleted
}

// newUncompactedLog writes small segments. Each has keys of its own, and deletes one of the segment before it.
func newUncompactedLog(t *testing.T) uncompactedLog {
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.log = LogOptions{Durability: core.DurabilitySync, SegmentBytes: 64 << 10, RetentionNanos: -1, TombstoneNanos: 60e9}
		o.store.StateBytes, o.store.CacheBytes, o.store.ScrubNanos = 16<<10, 64<<10, -1
	})
	o, live := r.serve(16)[0], map[string]string{}
	for round := range 7 {
		for i := range 4 {
			key, value := fmt.Sprint(round, "-", i), strings.Repeat("v", 3000)
			o.appendKeyed("hot", []byte(key))
			o.appendKeyed(key, []byte(value))
			live["hot"], live[key] = key, value
			if i == 2 {
				o.appendKeyed(fmt.Sprint(round-1, "-", 1), nil)
				delete(live, fmt.Sprint(round-1, "-", 1))
			}
			r.store.logs.requestFlush(o.log, o.log.index)
			r.settle()
		}
		o.log.writing.rollWanted = true
		r.tick(1e9)
	}
	r.stop()
	return uncompactedLog{r, live}
}

// startCompacting starts a copy of the store, with compaction on but not begun.
func (u uncompactedLog) startCompacting(segmentBytes int64) *storeFixtureOwner {
	r := u.branch(u.fs.Kill(0))
	o := r.open(16)
	r.store.Start()
	for range 3 { // each roll verifies a state file, which compaction needs
		o.appendKeyed("hot", []byte(u.live["hot"]))
		r.store.logs.requestFlush(o.log, o.log.index)
		r.settle()
		o.log.writing.rollWanted = true
		r.tick(1e9)
	}
	r.options.log.Compact = true
	o.mergeUpTo(segmentBytes)
	return o
}

func (o *storeFixtureOwner) mergeUpTo(segmentBytes int64) {
	o.fixture.store.SetOptions(o.log, o.fixture.options.log)
	o.log.options.SegmentBytes = segmentBytes // SetOptions allows no size below 64 KiB
}

// wantLiveKeys checks the log's keys, and that nothing is corrupt.
func (u uncompactedLog) wantLiveKeys(o *storeFixtureOwner, when string) {
	u.t.Helper()
	got, _ := o.keys()
	maps.DeleteFunc(got, func(_, value string) bool { return value == "" })
	if !maps.Equal(got, u.live) || len(o.log.CorruptRanges()) > 0 {
		u.t.Fatalf("%s: got the keys %v and the corrupt ranges %v, want %v", when, slices.Sorted(maps.Keys(got)),
			o.log.CorruptRanges(), slices.Sorted(maps.Keys(u.live)))
	}
}

// wantLiveKeysAfterRestart is wantLiveKeys after a clean restart, and also verifies the directory.
func (u uncompactedLog) wantLiveKeysAfterRestart(r *fixture, when string) {
	u.t.Helper()
	r.stop()
	r.kill(0)
	o := r.open(16)
	r.store.Start()
	u.wantLiveKeys(o, when+", after a restart")
	var out bytes.Buffer
	if sum, err := inspect.Verify(r.fs, inspect.NewReport(&out, false)); err != nil || !sum.Healthy() {
		u.t.Fatalf("%s: %v\n%s", when, err, out.String())
	}
}

func TestStoreCompactsAfterAnyFailure(t *testing.T) {
	u := newUncompactedLog(t)
	for _, count := range []int{2, -1} {
		for skip := 0; ; skip++ {
			o := u.startCompacting(64 << 10)
			r, when := o.fixture, fmt.Sprintf("with %d failures from operation %d on", count, skip)
			fault := r.fs.Inject(&mem.Fault{Path: "topics/*", Skip: skip, Count: count})
			r.tick(16e9)
			if r.fs.ClearFaults(); fault.Hits() == 0 {
				if skip < 100 || o.log.compaction.swaps < 2 {
					t.Fatalf("the pass took %d operations and swapped %d outputs in", skip, o.log.compaction.swaps)
				}
				break
			}
			o.mergeUpTo(1 << 10) // the next pass groups the segments differently
			for range 5 {
				r.tick(31e9)
			}
			if _, records := o.keys(); records > len(u.live)+12 {
				t.Fatalf("%s: %d records are left of %d keys", when, records, len(u.live))
			}
			u.wantLiveKeys(o, when)
			u.wantLiveKeysAfterRestart(r, when)
		}
	}
}

// failFirstSwap runs a pass whose first output gets its final name but no fsync, and can't be removed.
func (o *storeFixtureOwner) failFirstSwap() (stale string) {
	r := o.fixture
	r.fs.Inject(&mem.Fault{Kind: core.DiskSyncDir, Path: o.log.id.dir()})
	r.fs.Inject(&mem.Fault{Kind: core.DiskRemove, Path: "topics/*.log", Count: -1})
	stale = o.log.segmentPath(0, o.log.nextSegment)
	r.tick(16e9)
	if exists, _ := format.FileExists(r.fs, stale); !exists || o.log.compaction.swaps > 0 {
		r.t.Fatalf("the swap of %s has not failed", stale)
	}
	return stale
}

// Release 0.8 can't open a directory with both outputs, so it must not get one in a rollback.
func TestNoPassOverlapsAnOutputThatWasNotSwappedIn(t *testing.T) {
	o := newUncompactedLog(t).startCompacting(64 << 10)
	r, stale := o.fixture, o.failFirstSwap()
	if r.tick(16e9); o.log.compaction.swaps > 0 {
		t.Fatal("a pass has replaced segments while the stale output exists")
	}
	r.fs.ClearFaults()
	r.tick(16e9)
	if exists, _ := format.FileExists(r.fs, stale); exists || o.log.compaction.swaps == 0 {
		t.Fatalf("the stale output exists: %t, and %d outputs were swapped in", exists, o.log.compaction.swaps)
	}
}

// Release 0.8 forgot such an output. Later ones may replace any of its inputs.
func TestADirectoryWithAStaleOutputOpensWhole(t *testing.T) {
	u := newUncompactedLog(t)
	for replaced := range 8 { // a bit for each of its three inputs
		o := u.startCompacting(64 << 10)
		r := o.fixture
		inputs := slices.Clone(o.log.segments[:3])
		o.mergeUpTo(inputs[0].position + inputs[1].position + inputs[2].position)
		before := r.fs.Kill(0)
		r.tick(16e9)
		stale := o.log.segments[0]
		if stale.lastIndex != inputs[2].lastIndex {
			t.Fatalf("the output ends at entry %d, want %d", stale.lastIndex, inputs[2].lastIndex)
		}
		next := u.startCompacting(1 << 10)
		next.log.nextSegment = o.log.nextSegment
		next.fixture.tick(16e9)
		copyFile := func(from *mem.FS, name string) {
			b, err := format.ReadFile(from, name, 1<<20)
			if err == nil {
				err = format.WriteFile(before, name, b, true)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		copyFile(r.fs, stale.path)
		for i, g := range inputs {
			if replaced&(1<<i) == 0 {
				continue
			}
			if h := next.log.segments[i].header; h.BaseIndex != g.header.BaseIndex || h.ReplacesNext != g.lastIndex+1 {
				t.Fatalf("output %d replaces the entries [%d, %d), want those of one input", i, h.BaseIndex, h.ReplacesNext)
			}
			copyFile(next.fixture.fs, next.log.segments[i].path)
			for _, name := range []string{g.path, g.statePath(), g.stem() + format.IndexExtension} {
				if err := format.RemoveIfExists(before, name); err != nil {
					t.Fatal(err)
				}
			}
		}
		r = r.branch(before)
		o = r.open(16)
		r.store.Start()
		u.wantLiveKeys(o, fmt.Sprintf("with inputs %03b replaced", replaced))
		u.wantLiveKeysAfterRestart(r, fmt.Sprintf("with inputs %03b replaced", replaced))
	}
}

func TestABadSectorNeitherStopsCompactionNorBringsKeysBack(t *testing.T) {
	u := newUncompactedLog(t)
	for block := int64(0); block < 6; block++ {
		o := u.startCompacting(64 << 10)
		r, g := o.fixture, o.log.segments[2]
		at := block * core.DiskAlignment
		if at >= g.position {
			break
		}
		r.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: g.path, Count: -1, Start: at, End: at + 1})
		for range 19 {
			r.tick(1e9)
		}
		if block > 0 && (o.log.compaction.swaps > 0 || !r.store.Stats().ReadsFailing) { // a header has no entries
			t.Fatalf("block %d: compaction has continued or kept quiet before the sector was confirmed", block)
		}
		for range 120 {
			r.tick(1e9)
		}
		if o.log.compaction.swaps == 0 || block > 0 && !slices.Contains(o.log.segments, g) {
			t.Fatalf("block %d: want the other segments compacted, and this one kept", block)
		}
		r.fs.ClearFaults()
		for range 10 {
			o.log.compaction.dropped = -1 // forces a pass
			r.tick(31e9)
		}
		u.wantLiveKeys(o, fmt.Sprint("block ", block))
	}
}

func TestReclaimKeepsWhatItCannotRead(t *testing.T) {
	for skip := 0; ; skip++ {
		r := newFixture(t, func(o *storeFixtureOptions) { o.store.ScrubNanos = -1 })
		o := r.serve(16)[0]
		for range 24 {
			o.append(1, 66<<10)
			r.settle()
		}
		start := o.log.EndOffset() - 4
		if err := r.store.Trim(o.log, start); err != nil {
			t.Fatal(err)
		}
		for range 3 {
			o.log.writing.rollWanted = true
			o.append(1, 66<<10)
			r.tick(1e9)
		}
		g := o.log.segments[0]
		at := g.position - 150<<10
		fault := r.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: g.path, Skip: skip, Count: 2, Start: at, End: at + 1})
		if r.store.space.free = 1 << 30; !r.store.compactor.reclaim(o.log) {
			t.Fatal("the segment is not rewritten")
		}
		r.settle()
		r.fs.ClearFaults()
		r.stop()
		r.kill(0)
		r.open(16)
		r.store.Start()
		if _, err := r.owners[16].read(start, o.log.EndOffset(), 1<<20); err != nil {
			t.Fatalf("after read %d has failed: %v", skip, err)
		}
		if fault.Hits() == 0 {
			if skip < 2 || o.log.compaction.swaps != 1 {
				t.Fatalf("the block was read %d times, and %d outputs were swapped in", skip, o.log.compaction.swaps)
			}
			return
		}
	}
}

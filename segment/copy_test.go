package segment

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

// copyFrom replaces the log with a copy of the source's log. While a write is in progress, it calls
// the between function once per event loop iteration.
func (r *fixtureReplica) copyFrom(source *fixtureReplica, between func()) error {
	r.t.Helper()
	r.settle()
	begin := r.store.BeginCopy
	if r.repairs {
		begin = r.store.BeginRepair
	}
	c, err := begin(r.log)
	for installed, pieces := false, 0; !installed && err == nil; pieces++ {
		p, readErr := source.readPiece(c.Next(), 150<<10)
		if readErr != nil || pieces > 1000 {
			r.t.Fatalf("piece %d: %v", pieces, readErr)
		}
		reported := false
		c.Write(p, func(done bool, e error) { reported, installed, err = true, done, e })
		r.until("the write", func() bool { between(); return reported })
	}
	return err
}

func (r *fixtureReplica) mustCopy(source *fixtureReplica) {
	r.t.Helper()
	if err := r.copyFrom(source, func() {}); err != nil {
		r.t.Fatal(err)
	}
}

func (r *fixtureReplica) reader() *storeFixtureOwner {
	return &storeFixtureOwner{fixture: r.fixture, log: r.log}
}

func (r *fixtureReplica) records() []byte {
	r.t.Helper()
	b, err := r.reader().read(r.log.start, r.log.end, 1<<20)
	if err != nil {
		r.t.Fatal(err)
	}
	return b
}

// behindTheStart returns a leader and a follower with three entries. The leader has already trimmed
// the entry that the follower needs next.
func behindTheStart(t *testing.T) (leader, follower *fixtureReplica) {
	leader, follower = newReplica(t, smallSegments), newReplica(t, smallSegments)
	leader.lead(1)
	leader.write(1, 70<<10)
	leader.write(1, 10)
	follower.promise(5)
	follower.catchUp(leader)
	leader.lead(5)
	leader.write(9, 70<<10)
	leader.commitAll()
	if err := leader.store.Trim(leader.log, 7); err != nil {
		t.Fatal(err)
	}
	leader.commitAll()
	leader.tick(1e9)
	leader.tick(1e9)
	if _, err := leader.readFrames(4, 1); !errors.Is(err, ErrFramesUnavailable) {
		t.Fatalf("a read before the first segment: %v", err)
	}
	return leader, follower
}

// Installing a copy is atomic: after a power failure at any point, the replica has either the old
// log or the copy. It also remembers the epoch that it promised to follow.
func TestCopyReplacesALogAtomically(t *testing.T) {
	leader, r := behindTheStart(t)
	old, copied, seed, ends := r.records(), leader.records(), uint64(0), map[core.Index]int{}
	powerCut := func() {
		seed++
		if !r.branch(r.fs.Crash(seed, dropAll)).store.Exists(fixtureIdentity(replicaID)) {
			t.Fatalf("cut %d: a start does not know of the log", seed)
		}
		f := r.fork(seed)
		want := old
		if ends[f.log.index]++; f.log.index > 3 || r.log.index > 3 {
			if want = copied; f.sum != leader.sum {
				t.Fatalf("cut %d: the state is not the leader's", seed)
			}
		}
		left, _ := f.fs.List(format.CopiesDir)
		if !bytes.Equal(f.records(), want) || f.log.Promise().Epoch != 5 || f.log.Suspect() ||
			len(left) > 0 {
			t.Fatalf("cut %d: index %d, %+v, left %v", seed, f.log.index, f.log.Promise(), left)
		}
	}
	// Also lose power between removing the old directory and renaming the new one.
	rename := &mem.Fault{Kind: core.DiskRename, Path: format.CopyDir(replicaID)}
	r.fs.Inject(rename)
	if err := r.copyFrom(leader, func() { r.pass(500e6); powerCut() }); err != nil {
		t.Fatal(err)
	}
	if len(ends) != 2 || rename.Hits() != 1 {
		t.Fatalf("the cuts found logs that end at %v; %d renames failed", ends, rename.Hits())
	}
	leader.write(2, 10)
	r.catchUp(leader)
	r.recycle(5)
	if r.powerCut(); !bytes.Equal(r.records(), leader.records()) {
		t.Fatal("the entries behind the copy are not the leader's")
	}
	r.verify()
}

func TestFailedCopyLeavesTheLogUnchanged(t *testing.T) {
	leader, r := behindTheStart(t)
	r.fs.Inject(&mem.Fault{Kind: core.DiskSync, Path: "copies*.state.new"})
	err := r.copyFrom(leader, func() {})
	r.settle()
	if left, _ := r.fs.List(format.CopiesDir); err == nil || r.log.index != 3 || len(left) > 0 {
		t.Fatalf("%v, index %d, left %v", err, r.log.index, left)
	}
	r.mustCopy(leader)
}

func TestFollowerCompactsAndIsCopied(t *testing.T) {
	compacted := func(o *storeFixtureOptions) {
		o.log.SegmentBytes, o.log.Compact, o.store.FlushBytes = 64<<10, true, 16<<10
	}
	leader, follower, r := newReplica(t, nil), newReplica(t, compacted), newReplica(t, compacted)
	leader.lead(1)
	for i := range 100 {
		leader.reader().appendKeyed(fmt.Sprint(i%7*(i/30)), bytes.Repeat([]byte{byte(i)}, 8000))
		leader.settle()
		follower.catchUp(leader)
		follower.commitAll()
		follower.tick(20e9)
	}
	if _, err := follower.readFrames(1, 1); !errors.Is(err, ErrFramesUnavailable) {
		t.Fatalf("a read of compacted entries: %v", err)
	}
	r.mustCopy(follower)
	r.restart()
	want, _ := leader.reader().keys()
	got, records := r.reader().keys()
	if leader.commitAll(); !maps.Equal(got, want) || records > 90 || r.sum != leader.sum {
		t.Fatalf("%d of %d keys in %d records, state %d, want %d", len(got), len(want), records,
			r.sum, leader.sum)
	}
	if _, err := r.readFrames(1, 1); !errors.Is(err, ErrFramesUnavailable) {
		t.Fatalf("a read of what was copied compacted: %v", err)
	}
	r.verify()
}

// A log that is installed from a restore point ends with a compacted segment. Later entries must go
// to a new segment, or followers could not fetch them and the offline check would report corruption.
func TestNothingIsAppendedToACompactedCopy(t *testing.T) {
	for _, restart := range []bool{false, true} {
		t.Run(fmt.Sprint("restart=", restart), func(t *testing.T) {
			leader, r := newReplica(t, nil), newReplica(t, nil)
			leader.lead(1)
			leader.write(3, 10)
			leader.commitAll()
			r.promise(1)
			r.settle()
			p, readErr := leader.readPiece(0, 1<<20)
			c, err := r.store.BeginCopy(r.log)
			if err := errors.Join(readErr, err); err != nil {
				t.Fatal(err)
			}
			p.Compacted = true
			installed := false
			c.Write(p, func(done bool, _ error) { installed = done })
			r.until("the copy", func() bool { return installed })
			if r.settle(); restart {
				r.restart()
			}
			next := r.log.LastIndex() + 1
			leader.write(2, 10)
			r.catchUp(leader)
			r.store.logs.requestFlush(r.log, r.log.index) // moves the entries from the journal to a segment
			r.store.logs.requestSyncAll(r.log)
			r.until("the fsync", func() bool { return r.log.sealed.Index == r.log.index })
			r.restart()
			if entries, err := r.readFrames(next, 1<<20); err != nil || len(entries) != 2 {
				t.Errorf("read %d of the 2 entries after the copy: %v", len(entries), err)
			}
			if !bytes.Equal(r.records(), leader.records()) {
				t.Error("the records differ from the leader's")
			}
			r.verify()
		})
	}
}

// Only the leader evaluates time-based retention. A follower frees the same space, including its
// last segment.
func TestFollowerRemovesRecordsThatItsLeaderTrimmed(t *testing.T) {
	aging := func(o *storeFixtureOptions) { smallSegments(o); o.log.RetentionNanos = 10e9 }
	leader, r := newReplica(t, aging), newReplica(t, aging)
	leader.lead(1)
	leader.write(8, 70<<10)
	r.catchUp(leader)
	r.commitAll()
	if r.tick(20e9); r.log.start != 0 || r.log.index != 9 {
		t.Fatalf("by itself the follower came to start %d, index %d", r.log.start, r.log.index)
	}
	for range 10 {
		leader.commitAll()
		leader.tick(20e9)
		r.catchUp(leader)
		r.commitAll()
		r.tick(1e9)
	}
	if r.log.start != 8 || r.log.SizeBytes() > 64<<10 {
		t.Fatalf("start %d, %d bytes", r.log.start, r.log.SizeBytes())
	}
}

// corrupt changes a byte of the record at an offset, which is in a segment and not in memory.
func (r *fixtureReplica) corrupt(offset core.Offset) {
	r.t.Helper()
	g := r.log.segmentAt(offset)
	r.store.indexes.load(g, noopIndexWaiter{})
	r.settle()
	entry, _ := g.index.Find(offset)
	f, err := r.fs.Open(g.path)
	if err == nil {
		_, err = f.WriteAt([]byte{1}, entry.Position+1000)
	}
	if err != nil || errors.Join(f.Sync(), f.Close()) != nil {
		r.t.Fatal(err)
	}
}

// A copy contains every record that was intact in either log, and marks the rest as corrupt.
func TestCopyRepairsCorruption(t *testing.T) {
	leader, r := newReplica(t, smallSegments), newReplica(t, smallSegments)
	leader.lead(1)
	leader.write(12, 70<<10)
	r.catchUp(leader)
	for _, n := range []*fixtureReplica{leader, r} {
		n.commitAll()
		n.tick(1e9)
		n.restart()
		n.corrupt(8)
	}
	leader.corrupt(2)
	r.corrupt(4)
	if _, err := leader.readFrames(4, 1); !errors.Is(err, ErrFramesUnavailable) {
		t.Fatalf("a read of a damaged entry: %v", err)
	}
	if _, err := r.reader().read(4, 5, 1); err == nil {
		t.Fatalf("the damage was not found: %v", err)
	}
	if err := r.copyFrom(leader, func() {}); !errors.Is(err, ErrReadFailed) {
		t.Fatalf("a copy gives up offset 8 before its corruption is confirmed: %v", err)
	}
	for range 22 {
		r.pass(1e9)
		r.settle()
	}
	if r.mustCopy(leader); len(r.log.CorruptRanges()) != 1 {
		t.Fatalf("behind the copy: %+v", r.log.CorruptRanges())
	}
	for range 2 {
		for offset := range core.Offset(12) {
			if _, err := r.reader().read(offset, offset+1, 1); (err != nil) != (offset == 8) {
				t.Errorf("offset %d: %v", offset, err)
			}
		}
		r.restart()
	}
}

func TestACopyKnowsOnlyRealTrims(t *testing.T) {
	for level, want := range map[core.Level]core.Offset{core.LevelHandover: 0, core.LevelProgress: 3} {
		leader, r := newReplica(t, nil), newReplica(t, nil)
		leader.store.ports.Level = func() core.Level { return level }
		leader.lead(1)
		leader.write(9, 10)
		leader.commitAll()
		if err := errors.Join(leader.store.Trim(leader.log, 3), leader.store.SetLogStart(leader.log, 7)); err != nil {
			t.Fatal(err)
		}
		leader.settle()
		leader.commitAll()
		leader.settle()
		r.mustCopy(leader)
		for _, when := range []string{"before", "after"} {
			if start, trimmed := r.log.StartOffset(), r.log.KnownTrim(); start != 7 || trimmed != want {
				t.Errorf("level %d, %s a restart: the copy starts at %d and is trimmed to %d, want 7 and %d", level, when, start, trimmed, want)
			}
			r.powerCut()
		}
	}
}

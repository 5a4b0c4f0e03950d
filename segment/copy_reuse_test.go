package segment

import (
	"bytes"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

const repairRecordBytes = 70 << 10

// withCorruptRecords returns a leader and a follower with 20 records, whose segments begin at different
// offsets. The follower has found the given records to be corrupt.
func withCorruptRecords(t *testing.T, offsets ...core.Offset) (leader, r *fixtureReplica) {
	leader = newReplica(t, func(o *storeFixtureOptions) { smallSegments(o); o.log.SegmentBytes = 400 << 10 })
	r = newReplica(t, smallSegments)
	leader.lead(1)
	r.promise(1)
	for range 20 {
		leader.write(1, repairRecordBytes)
		r.catchUp(leader)
		leader.commitAll()
		r.commitAll()
	}
	r.tick(1e9)
	r.restart()
	for _, offset := range offsets {
		r.corrupt(offset)
		if _, err := r.reader().read(offset, offset+1, 1); err == nil {
			t.Fatalf("record %d is not corrupt", offset)
		}
	}
	r.repairs = true
	return leader, r
}

func TestRepairFetchesOnlyCorruptSegments(t *testing.T) {
	for _, offsets := range [][]core.Offset{{0}, {7}, {19}, {4, 7}, {1, 13}} {
		leader, r := withCorruptRecords(t, offsets...)
		limit := int64(repairRecordBytes + 4<<10) // the last record is always fetched
		for _, offset := range offsets {
			limit += r.log.segmentAt(offset).bytes()
		}
		r.mustCopy(leader)
		if got := r.store.Stats().CopiedBytes; int64(got) > limit || len(r.log.CorruptRanges()) > 0 || r.sum != leader.sum {
			t.Errorf("records %v: copied %d bytes, want at most %d; corrupt: %v", offsets, got, limit, r.log.CorruptRanges())
		}
		leader.write(5, repairRecordBytes)
		r.catchUp(leader)
		for range 2 {
			r.store.Verify(r.log)
			r.until("the scrub", func() bool { r.pass(100e6); return !r.log.scrub.requested })
			if !bytes.Equal(r.records(), leader.records()) || len(r.log.CorruptRanges()) > 0 {
				t.Fatalf("records %v: the log is not the leader's; corrupt: %v", offsets, r.log.CorruptRanges())
			}
			r.powerCut()
		}
		r.verify()
	}
}

// After a power cut at any point, the replica has all of its intact records.
func TestRepairIsAtomic(t *testing.T) {
	leader, r := withCorruptRecords(t, 7)
	want, seed, outcomes := leader.records(), uint64(0), map[bool]int{}
	halfMoved := &mem.Fault{Kind: core.DiskRename, Path: r.log.segmentAt(13).path}
	r.fs.Inject(halfMoved)
	if err := r.copyFrom(leader, func() {
		r.pass(500e6)
		seed++
		f := r.fork(seed)
		_, err := f.reader().read(7, 8, 1)
		if outcomes[err == nil]++; err == nil && !bytes.Equal(f.records(), want) {
			t.Fatalf("cut %d: the repaired log is not the leader's", seed)
		}
		for _, span := range [][2]core.Offset{{0, 7}, {8, 20}} {
			if _, err := f.reader().read(span[0], span[1], 1<<20); err != nil {
				t.Fatalf("cut %d: %v", seed, err)
			}
		}
	}); err != nil || len(outcomes) != 2 || halfMoved.Hits() != 1 {
		t.Fatalf("error %v, outcomes %v, %d failed renames", err, outcomes, halfMoved.Hits())
	}
	r.restart()
	r.verify()
}

func TestRepairContinuesAfterTheLeaderHasTrimmed(t *testing.T) {
	leader, r := withCorruptRecords(t, 4)
	if err := leader.store.Trim(leader.log, 7); err != nil {
		t.Fatal(err)
	}
	leader.commitAll()
	leader.tick(1e9)
	leader.tick(1e9)
	r.mustCopy(leader)
	copied := r.store.Stats().CopiedBytes
	if r.restart(); copied > 6*repairRecordBytes || !bytes.Equal(r.records(), leader.records()) {
		t.Errorf("copied %d bytes; the log starts at %d", copied, r.log.start)
	}
	r.verify()
}

// A repair must not combine its own segments with compacted ones, or with those of another history.
func TestRepairStartsOverIfItsSegmentsDoNotFit(t *testing.T) {
	leader, r := withCorruptRecords(t, 7)
	r.settle()
	c, err := r.store.BeginRepair(r.log)
	if err != nil {
		t.Fatal(err)
	}
	p, err := leader.readPiece(c.Next(), 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	written := false
	p.Compacted = true
	c.Write(p, func(bool, error) { written = true })
	if r.until("the write", func() bool { return written }); c.Next() != 0 {
		t.Errorf("after a compacted piece, the repair continues at index %d", c.Next())
	}
	c.Cancel()

	other := newReplica(t, smallSegments)
	other.lead(2)
	other.write(20, repairRecordBytes)
	other.commitAll()
	r.mustCopy(other)
	for _, g := range r.log.segments {
		entries, err := r.readFrames(g.header.BaseIndex, format.FrameHeaderBytes)
		if err != nil || entries[0].Term != 2 {
			t.Fatalf("%s is not from the new history: %v", g.path, err)
		}
	}
}

func TestLostStateIsRememberedUntilARepair(t *testing.T) {
	leader, r := withCorruptRecords(t)
	r.store.RecordLostState(r.log)
	r.promise(2)
	if r.restart(); !r.log.HasLostState() {
		t.Fatal("a restart has cleared the mark")
	}
	r.mustCopy(leader)
	if r.powerCut(); r.log.HasLostState() {
		t.Fatal("the mark is back after a repair")
	}
}

func TestACopyInheritsLostState(t *testing.T) {
	leader, r := behindTheStart(t)
	r.settle()
	c, err := r.store.BeginCopy(r.log)
	for installed := false; !installed && err == nil; {
		p, _ := leader.readPiece(c.Next(), 1<<20)
		written := false
		p.StateLost = true
		c.Write(p, func(done bool, e error) { written, installed, err = true, done, e })
		r.until("the write", func() bool { return written })
	}
	if err != nil || !r.log.HasLostState() {
		t.Fatalf("the copy is not marked; error: %v", err)
	}
	if r.powerCut(); !r.log.HasLostState() {
		t.Fatal("a power cut has cleared the mark")
	}
}

// Compaction would take the fetched records for compacted ones, and never apply their tombstones.
func TestRepairFetchesNoRecordsBelowAKeptCleanPoint(t *testing.T) {
	leader, r := withCorruptRecords(t, 7)
	r.log.segments[0].header.Clean[0] = format.CleanPoint{Next: 12, Time: 1}
	r.mustCopy(leader)
	if next := r.log.segments[0].header.Clean.Next(); next != 0 {
		t.Errorf("the repaired log claims to be compacted up to offset %d", next)
	}
}

package segment

import (
	"bytes"
	"errors"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

// writeLarge appends records that span many blocks.
func (r *fixtureReplica) writeLarge(records int) {
	r.t.Helper()
	for range records {
		if err := r.tryAppendBatch(valueBatch(bytes.Repeat([]byte{7}, 70<<10))); err != nil {
			r.t.Fatal(err)
		}
		r.settle()
	}
}

// coldReplicas returns a leader and a follower that have the same 12 records, on their disks only.
func coldReplicas(t *testing.T) (leader, follower *fixtureReplica) {
	leader, follower = newReplica(t, smallSegments), newReplica(t, smallSegments)
	leader.lead(1)
	leader.writeLarge(12)
	follower.catchUp(leader)
	for _, r := range []*fixtureReplica{leader, follower} {
		r.commitAll()
		r.tick(1e9)
		r.restart()
		r.commitAll()
	}
	return leader, follower
}

// readPieces reads a whole log as a copy does, and returns the offsets of its frames.
func (r *fixtureReplica) readPieces() (OffsetSet, error) {
	var offsets []format.OffsetRange
	for from := core.Index(0); ; {
		p, err := r.readPiece(from, 150<<10)
		if err != nil {
			return nil, err
		}
		for _, e := range r.parse(p.Frames) {
			offsets, from = append(offsets, format.OffsetRange{First: e.BaseOffset, Next: e.Next()}), e.Index+1
		}
		if p.State != nil || len(p.Frames) == 0 {
			return NewOffsetSet(offsets...), nil
		}
	}
}

func TestACopySkipsNothingInAReadOutage(t *testing.T) {
	leader, _ := coldReplicas(t)
	leader.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: leader.log.segments[1].path, Count: -1})
	for second := range 60 {
		if offsets, err := leader.readPieces(); !errors.Is(err, ErrReadFailed) {
			t.Fatalf("after %d seconds, the copy has offsets %v and the error %v, want a read error", second, offsets, err)
		}
		leader.tick(1e9)
	}
	if leader.store.Verify(leader.log); len(leader.log.LostOffsets()) > 0 {
		t.Errorf("offsets %v count as lost", leader.log.LostOffsets())
	}
	leader.fs.ClearFaults()
	if offsets, err := leader.readPieces(); err != nil || offsets.String() != "[0, 12)" {
		t.Errorf("after the outage, the copy has offsets %v and the error %v", offsets, err)
	}
}

func TestACopySkipsNothingThatOneReadHasGarbled(t *testing.T) {
	for skip := 0; ; skip++ {
		leader, _ := coldReplicas(t)
		fault := leader.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: "topics/*.log", Skip: skip,
			Action: mem.FaultFlip, Bit: 8 * 20_000})
		if offsets, err := leader.readPieces(); err != nil || offsets.String() != "[0, 12)" {
			t.Fatalf("with read %d garbled, the copy has offsets %v and the error %v", skip, offsets, err)
		}
		if leader.store.Stats().Corruptions > 0 {
			t.Fatalf("with read %d garbled, the copy has reported corruption instead of reading again", skip)
		}
		if fault.Hits() == 0 {
			if skip == 0 {
				t.Fatal("nothing was read from the disk")
			}
			return
		}
	}
}

func TestACopySkipsNothingThatSeveralReadsHaveGarbled(t *testing.T) {
	for reads := 2; reads <= 6; reads++ {
		leader, _ := coldReplicas(t)
		leader.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: "topics/*.log", Count: reads,
			Action: mem.FaultFlip, Bit: 8 * 20_000})
		if offsets, err := leader.readPieces(); err != nil || offsets.String() != "[0, 12)" {
			t.Fatalf("with %d reads garbled, the copy has offsets %v and the error %v", reads, offsets, err)
		}
	}
}

func TestACopySkipsOnlyTheOffsetsOfABadSector(t *testing.T) {
	for block := int64(0); ; block += 3 {
		leader, _ := coldReplicas(t)
		g, at := leader.log.segments[1], block*core.DiskAlignment
		if at >= g.position {
			return
		}
		leader.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: g.path, Count: -1, Start: at, End: at + 512})
		offsets, err := leader.readPieces()
		for second := 0; err != nil && second < 30; second++ {
			leader.tick(1e9)
			offsets, err = leader.readPieces()
		}
		lacking, lost := OffsetsIn(0, 12).Without(offsets), leader.log.LostOffsets()
		if err != nil || lacking.String() != lost.String() || len(lost) > 0 && lost[0].Next-lost[0].First > 1 {
			t.Fatalf("block %d: the copy lacks offsets %v, the log has lost %v, and the error is %v", block, lacking, lost, err)
		}
	}
}

func TestACopyPassesAWideHoleAfterAnOperatorsScrub(t *testing.T) {
	leader := newReplica(t, func(o *storeFixtureOptions) { o.log.SegmentBytes = 2 << 20 })
	leader.lead(1)
	leader.writeLarge(40)
	leader.commitAll()
	leader.tick(1e9)
	leader.restart()
	leader.commitAll()
	leader.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: leader.log.segments[0].path, Count: -1, Start: 200 << 10, End: 1500 << 10})
	if _, err := leader.readPieces(); !errors.Is(err, ErrReadFailed) {
		t.Fatalf("got %v, want a read error", err)
	}
	leader.reader().verify()
	offsets, err := leader.readPieces()
	if lacking := OffsetsIn(0, 40).Without(offsets); err != nil || len(lacking.Without(leader.log.LostOffsets())) > 0 {
		t.Errorf("the copy lacks offsets %v, the log has lost %v, and the error is %v", lacking, leader.log.LostOffsets(), err)
	}
}

// The copy's state must follow an intact entry, and an idle log would never get one.
func TestACopyEndsAlthoughTheLastEntryIsCorrupt(t *testing.T) {
	leader, r := newReplica(t, smallSegments), newReplica(t, smallSegments)
	leader.lead(1)
	leader.write(4, 70<<10)
	leader.commitAll()
	for range 10 {
		leader.tick(20e9)
	}
	if leader.corrupt(3); leader.log.chunks.len() > 0 {
		t.Fatal("the last entry is still in memory")
	}
	if err := r.copyFrom(leader, func() { leader.settle(); leader.commitAll() }); err != nil || r.log.LostOffsets().String() != "[3, 4)" {
		t.Errorf("the copy has lost offsets %v, and the error is %v", r.log.LostOffsets(), err)
	}
}

// A leader may discard an uncommitted entry that is unavailable.
func TestAReadErrorDoesNotMakeEntriesUnavailable(t *testing.T) {
	leader, _ := coldReplicas(t)
	g := leader.log.segments[1]
	leader.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: g.path, Count: -1})
	if leader.reader().verify(); len(leader.log.CorruptRanges()) == 0 || len(leader.log.LostOffsets()) > 0 || !leader.log.MayLackMore() {
		t.Fatalf("the scrub has listed %v, and %v count as lost", leader.log.CorruptRanges(), leader.log.LostOffsets())
	}
	if _, err := leader.readFrames(g.lastIndex, 1); !errors.Is(err, ErrReadFailed) || errors.Is(err, ErrFramesUnavailable) {
		t.Errorf("got %v, want only a read error", err)
	}
}

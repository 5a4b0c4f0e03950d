package segment

import (
	"bytes"
	"errors"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

func smallSegments(o *storeFixtureOptions) { o.log.SegmentBytes, o.store.StateBytes = 256<<10, 100<<10 }

// fork returns an independent copy of the replica, restarted after a power failure.
func (r *fixtureReplica) fork(seed uint64) *fixtureReplica {
	r.t.Helper()
	f := &fixtureReplica{fixture: r.branch(r.fs.Crash(seed, mem.CrashOptions{}))}
	f.reopen()
	return f
}

// The test truncates entries that segments and journal checkpoints already record as durable. After
// a power failure at any point, the log is either the old or the new one. It is neither corrupt nor
// flagged as possibly missing acked entries (Log.Suspect).
func TestTruncateAcrossSegmentsAndCrashes(t *testing.T) {
	for next := core.Index(3); next <= 10; next++ {
		r := newReplica(t, smallSegments)
		r.lead(1)
		r.write(9, 70<<10)
		r.store.Commit(r.log, 2)
		r.tick(1e9) // a state is due, at an index that is not committed
		r.promise(2)
		if r.store.Truncate(r.log, 2) {
			t.Fatal("an entry that is applied was cut")
		}
		r.until("the cut", func() bool { return r.store.Truncate(r.log, next) })
		for turn := range uint64(10) {
			if r.log.Term() == 1 {
				_, _ = r.store.OpenEpoch(r.log, 2, nil) // rejected while segments are removed
			} else if r.log.LastIndex() == next {
				_ = r.tryAppend(90 << 10)
			}
			r.turn()
			f := r.fork(turn)
			l := f.log
			old := l.LastIndex() == 10 && l.Term() == 1 && r.log.DurableIndex() < next
			cut := l.LastIndex() >= r.log.DurableIndex() && (l.LastIndex() < next || l.Term() == 2)
			if !old && !cut || l.Suspect() || f.store.stats.Corruptions > 0 || f.applied != 2 {
				t.Fatalf("cut at %d, turn %d: index %d, term %d, applied %d, %d damages", next,
					turn,
					l.LastIndex(), l.Term(), f.applied, f.store.stats.Corruptions)
			}
		}
		if r.log.DurableIndex() != next+1 {
			t.Fatalf("cut at %d: durable up to %d", next, r.log.DurableIndex())
		}
	}
}

// A coordinator's log has no records, so its start and end offsets are equal.
func TestTruncatingALogWithoutRecordsKeepsItMarkedForRepair(t *testing.T) {
	r := newReplica(t, smallSegments)
	r.lead(1)
	r.store.RecordLostState(r.log)
	r.promise(2)
	r.until("the truncation", func() bool { return r.store.Truncate(r.log, 1) })
	if got := r.log.CorruptRanges(); r.log.LastIndex() != 0 || len(got) != 1 {
		t.Fatalf("the log ends at index %d and has the corrupt ranges %+v, want index 0 and one range",
			r.log.LastIndex(), got)
	}
}

func TestACopyRepairsLostState(t *testing.T) {
	leader, r := newReplica(t, smallSegments), newReplica(t, smallSegments)
	leader.lead(1)
	leader.write(2, 10)
	r.catchUp(leader)
	leader.commitAll()
	if r.store.RecordLostState(r.log); !r.log.HasLostState() {
		t.Fatal("the log is not marked")
	}
	if r.mustCopy(leader); r.log.HasLostState() || len(r.log.CorruptRanges()) > 0 {
		t.Fatalf("the log is still marked after the copy, with the corrupt ranges %+v", r.log.CorruptRanges())
	}
}

func TestStateAndLogStartWaitForTheCommit(t *testing.T) {
	r := newReplica(t, smallSegments)
	r.lead(1)
	r.write(8, 70<<10)
	if err := r.store.Trim(r.log, 7); !errors.Is(err, ErrStoreBusy) {
		t.Fatalf("a trim before the epoch's first entry is applied: %v", err)
	}
	r.store.Commit(r.log, 1)
	if err := r.store.Trim(r.log, 7); err != nil {
		t.Fatal(err)
	}
	r.tick(1e9)
	point := r.log.LastIndex()
	r.write(1, 10)
	if f := r.fork(1); r.store.stats.StatesWritten > 0 || r.log.start > 0 || f.log.start > 0 {
		t.Fatalf("before the commit: %d states, start %d, and %d after a crash",
			r.store.stats.StatesWritten, r.log.start, f.log.start)
	}
	r.commitAll()
	r.settle()
	if f := r.fork(1); f.applied != point || f.log.AppliedIndex() != point || f.log.start != 7 {
		t.Fatalf("the state of index %d holds %d, start %d", point, f.applied, f.log.start)
	}
}

func TestUnappliedEntriesAreBounded(t *testing.T) {
	r := newReplica(t, nil)
	r.lead(1)
	fill := func() {
		for rejected := 0; rejected < 2; rejected++ {
			for r.store.AppendControl(r.log, format.FrameState, nil, core.DurabilitySync,
				true) == nil && r.log.index < 3*unappliedFramesMax {
				rejected = 0
			}
			r.settle()
		}
	}
	if fill(); r.log.LastIndex() != unappliedFramesMax {
		t.Fatalf("%d entries were taken without a commit", r.log.LastIndex())
	}
	r.lead(2)
	r.store.Commit(r.log, 500)
	fill()
	follower := newReplica(t, nil)
	follower.catchUp(r)
	if r.powerCut(); r.applied != 500 || follower.applied != 500 {
		t.Fatalf("applied without being told: %d by a start, %d by a follower", r.applied,
			follower.applied)
	}
}

func TestLogOfASingleBrokerIsCommitted(t *testing.T) {
	r := &fixtureReplica{fixture: newFixture(t, nil)}
	r.serve(replicaID)[0].append(3, 10)
	r.settle()
	for range 2 {
		if r.powerCut(); r.applied != 2 || r.log.CommitOffset() != 3 || r.log.Term() != 1 {
			t.Fatalf("applied %d, commit offset %d, term %d", r.applied, r.log.CommitOffset(),
				r.log.Term())
		}
		r.settle()
	}
}

func TestFollowerAcceptsAnySizeAndControlFramesOnAFullDisk(t *testing.T) {
	leader, r := newReplica(t, nil), newReplica(t, nil)
	leader.lead(1)
	leader.write(1, 3<<20)
	leader.restart() // so that it is read from the disk
	r.catchUp(leader)
	leader.store.full = true
	leader.lead(2)
	r.store.full = true
	r.catchUp(leader)
	h := format.FrameHeader{Kind: format.FrameData, Partition: replicaID, Index: 4, Term: 2,
		BaseOffset: 1}
	if err := r.store.AppendReplicated(r.log, &h, nil); !errors.Is(err, core.ErrDiskFull) {
		t.Fatalf("records on a full disk: %v", err)
	}
	h.Kind, h.Index = format.FrameState, 5
	if err := r.store.AppendReplicated(r.log, &h, nil); !errors.Is(err, ErrFramesInconsistent) {
		t.Fatalf("a gap: %v", err)
	}
	r.powerCut()
	r.commitAll()
	if leader.commitAll(); r.applied != 3 || r.sum != leader.sum {
		t.Fatalf("applied %d entries, to %d instead of %d", r.applied, r.sum, leader.sum)
	}
}

func TestFollowerFsyncsAMarkerAtEveryDurability(t *testing.T) {
	leader, r := newReplica(t, nil), newReplica(t, nil)
	leader.lead(1)
	r.catchUp(leader)
	options := r.log.options
	options.Durability, options.FlushNanos = core.DurabilityBatch, 1<<60
	r.store.SetOptions(r.log, options)
	payload := new(format.Marker).Append(nil)
	h := format.FrameHeader{Kind: format.FrameMarker, Partition: replicaID, Index: 2, Term: 1,
		Bytes: uint32(len(payload)), PayloadCRC: proto.CRC(payload)}
	if err := r.store.AppendReplicated(r.log, &h, payload); err != nil || !r.log.AwaitsMarkerSync() {
		t.Fatalf("the follower may acknowledge a marker that is not durable: %v", err)
	}
	if r.settle(); r.log.AwaitsMarkerSync() {
		t.Fatal("the follower did not fsync the marker")
	}
}

func TestFollowerAcceptsControlFramesWhileAFullDiskBlocksTheCache(t *testing.T) {
	r := newReplica(t, nil)
	h := format.FrameHeader{Kind: format.FrameState, Partition: replicaID, Index: 1, Term: 1}
	r.store.tails.cache.bytes += 3 * r.store.options.CacheBytes // chunks that cannot be flushed
	if err := r.store.AppendReplicated(r.log, &h, nil); !errors.Is(err, ErrStoreBusy) {
		t.Fatalf("with free disk space: got %v, want a busy store", err)
	}
	r.store.full = true
	if err := r.store.AppendReplicated(r.log, &h, nil); err != nil {
		t.Fatalf("on a full disk: %v", err)
	}
}

// A large frame stays valid for a peer connection that is still sending it after truncation.
func TestRetainedFrameSurvivesTruncation(t *testing.T) {
	r := newReplica(t, nil)
	r.log.tail.size = tailBytesMax
	r.lead(1)
	var frame []byte
	r.closed = func(b []byte) { frame = b; r.log.chunks.last().slab.Retain() }
	_ = r.tryAppend(40 << 10)
	r.write(1, 40<<10)
	want := bytes.Clone(frame)
	if !r.store.Truncate(r.log, 2) || len(want) < 80<<10 || !bytes.Equal(frame, want) {
		t.Fatalf("a frame of %d bytes was not cut, or has changed", len(want))
	}
}

func TestDroppedReplicaNeverReappears(t *testing.T) {
	without := func(r *fixtureReplica) {
		r.crash(1, dropAll)
		r.filler = r.open(fillerID)
		r.store.Start()
	}
	for name, leave := range map[string]func(*fixtureReplica){
		"at once": func(r *fixtureReplica) { r.store.DropLog(r.log, nil) },
		"behind a start": func(r *fixtureReplica) {
			r.store.DropLog(r.log, nil)
			r.turn()
			without(r)
		},
		"never told to go": without,
	} {
		r := newReplica(t, smallSegments)
		r.lead(1)
		r.write(5, 70<<10)
		r.write(5, 10)
		r.commitAll()
		r.restart()
		r.settle()
		leave(r)
		r.createLog()
		r.lead(2)
		r.write(1, 10)
		if r.powerCut(); r.log.LastIndex() != 2 || r.applied != 0 || r.log.Suspect() {
			t.Errorf("%s: index %d, applied %d", name, r.log.LastIndex(), r.applied)
		}
	}
}

func TestLostDurableEndIsSuspectAndComesBack(t *testing.T) {
	leader, r := newReplica(t, nil), newReplica(t, smallSegments)
	leader.lead(1)
	leader.write(8, 70<<10)
	leader.commitAll()
	r.catchUp(leader)
	r.commitAll()
	r.tick(1e9)
	r.recycle(5)
	r.stop()
	g := r.log.active()
	g.position = format.FileHeaderBytes
	if err := errors.Join(r.store.truncateNow(g), r.store.syncFile(g.path)); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if r.powerCut(); !r.log.Suspect() || r.log.LastIndex() != g.header.BaseIndex-1 {
			t.Fatalf("index %d, suspect %t", r.log.LastIndex(), r.log.Suspect())
		}
		r.settle()
	}
	r.catchUp(leader)
	r.restart()
	if r.commitAll(); r.sum != leader.sum || len(r.log.CorruptRanges()) > 0 {
		t.Fatalf("state %d, want %d; damaged %+v", r.sum, leader.sum, r.log.CorruptRanges())
	}
}

func TestSoleReplicaReportsItsLostTailAsCorrupt(t *testing.T) {
	r := newReplica(t, smallSegments)
	r.options.log.OnlyReplica = true
	r.lead(1)
	r.write(8, 70<<10)
	r.commitAll()
	r.tick(1e9)
	r.recycle(5)
	r.stop()
	g := r.log.active()
	g.position = format.FileHeaderBytes
	if err := errors.Join(r.store.truncateNow(g), r.store.syncFile(g.path)); err != nil {
		t.Fatal(err)
	}
	endsAt := func(end core.Offset) {
		t.Helper()
		if r.log.EndOffset() != end || r.log.CommitOffset() != end {
			t.Fatalf("end %d, committed %d, want %d", r.log.EndOffset(), r.log.CommitOffset(), end)
		}
		r.settle()
	}
	r.powerCut()
	if d := r.log.CorruptRanges(); len(d) != 1 || d[0].Start != g.header.BaseOffset || d[0].Next != 8 {
		t.Fatalf("damaged %+v", d)
	}
	endsAt(8)
	r.restart()
	endsAt(8)
	r.lead(2)
	r.write(2, 10)
	r.powerCut()
	endsAt(10)
	r.restart()
	endsAt(10)
}

// Deleting the directory is how an operator rebuilds a replica that cannot be opened.
func TestReplicaWithoutItsDirectoryIsEmptyAndSuspect(t *testing.T) {
	leader, r := newReplica(t, nil), newReplica(t, smallSegments)
	leader.lead(1)
	leader.write(4, 70<<10)
	r.promise(1)
	r.catchUp(leader)
	r.commitAll()
	r.recycle(5)
	leader.write(2, 10)
	r.catchUp(leader)
	r.stop()
	if err := removeDir(r.fs, r.log.id.dir()); err != nil {
		t.Fatal(err)
	}
	if r.powerCut(); r.log.index != 0 || !r.log.Suspect() || r.log.Promise().Epoch != 1 {
		t.Fatalf("index %d, suspect %t, %+v", r.log.index, r.log.Suspect(), r.log.Promise())
	}
	r.catchUp(leader)
	if r.powerCut(); !bytes.Equal(r.records(), leader.records()) {
		t.Fatal("the records are not the leader's")
	}
}

func TestFramesOfAMissingSegmentAreGone(t *testing.T) {
	r := newReplica(t, smallSegments)
	r.lead(1)
	r.write(8, 70<<10)
	r.restart()
	if err := r.fs.Remove(r.log.segments[0].path); err != nil {
		t.Fatal(err)
	}
	r.until("the scrubber's finding", func() bool { r.pass(1e9); return len(r.log.corruptRanges) > 0 })
	if _, err := r.readFrames(1, 1); !errors.Is(err, ErrFramesUnavailable) {
		t.Fatal(err)
	}
}

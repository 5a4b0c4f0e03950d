package segment

import (
	"errors"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
)

func TestOffloadNeedsACommittedManifestAndTheBucket(t *testing.T) {
	r := newTieredLeader(t, 14, tiered(-1, 600<<10))
	r.idle()
	r.wantStarts("without a manifest", 0, 0)
	r.proposeUpload(5)
	for range 8 {
		r.tick(10e6)
	}
	r.wantStarts("with an uncommitted manifest", 0, 0)
	r.bucketHidden = true
	r.idle()
	r.wantStarts("without the bucket", 0, 0)
	r.bucketHidden = false
	r.configure(func(o *LogOptions) { o.Tiered = false })
	r.idle()
	r.wantStarts("with tiering turned off", 0, 0)
	r.configure(func(o *LogOptions) { o.Tiered, o.LocalRetentionBytes = true, 0 })
	r.idle()
	r.wantStarts("with a segment and a half uploaded", 0, 3)
	r.restart()
	r.wantStarts("after a restart", 0, 3)
	r.verify()
}

func TestReplicaKeepsRecordsThatAreMissingFromTheBucket(t *testing.T) {
	r := newTieredLeader(t, 14, tiered(-1, 0))
	r.manifest = &object.Manifest{MissingNext: 4}
	r.upload(10)
	r.idle()
	r.wantStarts("with missing records", 0, 0)
	r.restart()
	r.lead(2)
	r.idle()
	r.wantStarts("after a restart", 0, 0)
	if err := r.store.Trim(r.log, 4); err != nil {
		t.Fatal(err)
	}
	r.idle()
	r.wantStarts("after a trim", 4, 10)
}

func TestOffloadStopsAtRecordsThatNoObjectHas(t *testing.T) {
	r := newTieredLeader(t, 14, tiered(-1, 0))
	r.upload(4)
	r.manifest.Next = 10 // no object is added
	r.upload(10)
	r.idle()
	r.wantStarts("with an incomplete manifest", 0, 4)
	r.manifest.Next = 4
	r.upload(10)
	r.idle()
	r.wantStarts("with a complete manifest", 0, 10)
}

func TestManifestThatDoesNotOffloadKeepsAllSegments(t *testing.T) {
	r := newTieredLeader(t, 8, func(o *storeFixtureOptions) { tiered(0, 0)(o); o.log.Compact = true })
	r.store.PauseCompaction(r.log)
	r.upload(8)
	r.idle()
	r.wantStarts("after the upload", 0, 0)
}

func TestLocalRetentionBySizeKeepsAtLeastTheLimit(t *testing.T) {
	r := newTieredLeader(t, 20, tiered(-1, 600<<10))
	whole := r.log.SizeBytes()
	r.upload(20)
	r.idle()
	r.wantStarts("after the upload", 0, 9)
	local, total := r.log.SizeBytes(), r.log.TotalBytes()
	if offloaded := int64(r.store.stats.OffloadedBytes); offloaded < 9*tieredRecordBytes ||
		local > whole-offloaded+16<<10 || total < 20*tieredRecordBytes || total > whole+16<<10 {
		t.Fatalf("of %d bytes, %d are offloaded, %d are local and the total is %d", whole, offloaded, local, total)
	}
}

func TestSegmentsRollAtHalfTheLocalRetention(t *testing.T) {
	o := LogOptions{Tiered: true, LocalRetentionBytes: 8 << 20, LocalRetentionNanos: 60e9}.withDefaults()
	if o.SegmentBytes != 4<<20 || o.SegmentNanos != 30e9 {
		t.Fatalf("segments roll at %d bytes and %d ns, want 4 MiB and 30 s", o.SegmentBytes, o.SegmentNanos)
	}
}

// An idle log ends up with no local records, although it has left the cache and forgotten the age of
// its segments in a restart.
func TestLocalRetentionByAgeEmptiesAnIdleLog(t *testing.T) {
	r := newTieredLeader(t, 8, tiered(1000e9, -1))
	r.upload(8)
	r.restart()
	r.lead(2)
	for range 9 {
		r.tick(100e9)
		r.idle()
	}
	r.wantStarts("within the local retention", 0, 0)
	r.tick(200e9)
	r.idle()
	r.wantStarts("after the local retention", 0, 8)
	end := r.log.index
	for range 3 {
		r.tick(2000e9)
		r.idle()
	}
	if r.log.index != end {
		t.Fatalf("the idle log has grown from %d to %d entries", end, r.log.index)
	}
	r.powerCut()
	r.wantStarts("after a power failure", 0, 8)
}

func TestUnfinishedJobsDoNotHoldLocalSegments(t *testing.T) {
	r := newTieredLeader(t, 8, func(o *storeFixtureOptions) { tiered(10e9, -1)(o); o.log.RetentionNanos = 100e9 })
	r.hold = new(core.Offset(2))
	r.upload(8)
	for range 3 {
		r.tick(60e9)
		r.idle()
	}
	r.wantStarts("with a hold", 2, 8)
	r.hold = nil
	r.idle()
	r.wantStarts("without it", 8, 8)
}

// A power failure at any point leaves a suffix of the segments, which a recovered manifest meets. That
// is true even if the journal doesn't know yet that the manifest's frame is committed.
func TestPowerFailureWhileOffloading(t *testing.T) {
	r := newTieredLeader(t, 17, tiered(-1, -1))
	r.idle()
	r.upload(17)
	r.configure(func(o *LogOptions) { o.LocalRetentionBytes = 0 })
	stuck := r.fs.Inject(&mem.Fault{Kind: core.DiskRemove, Path: r.log.segments[1].path, Count: 2})
	seen := map[core.Offset]bool{}
	for seed := uint64(0); len(r.log.segments) > 1 || r.log.retention.lastRemoval != nil; seed++ {
		if seed > 1000 {
			t.Fatalf("%d segments are left", len(r.log.segments))
		}
		r.commitAll()
		r.pass(200e6)
		r.turn()
		f := r.fork(seed)
		local := f.log.LocalStart()
		if seen[local] = true; local > f.log.offloadLimit() {
			t.Fatalf("failure %d: the local start is %d, but the manifest ends at %d", seed, local,
				f.log.offloadLimit())
		}
		f.wantStarts("after a power failure", 0, local)
	}
	if stuck.Hits() != 2 || len(seen) < 4 {
		t.Fatalf("%d removals failed, and the failures found the local starts %v", stuck.Hits(), seen)
	}
}

func TestOffloadWaitsForAStateFileWithTheManifest(t *testing.T) {
	r := newTieredLeader(t, 8, tiered(-1, -1))
	r.idle()
	r.fs.Inject(&mem.Fault{Kind: core.DiskSync, Path: "topics*.state.new", Count: -1})
	r.upload(6)
	r.configure(func(o *LogOptions) { o.LocalRetentionBytes = 0 })
	r.idle()
	r.wantStarts("while no state can be written", 0, 0)
	r.fs.ClearFaults()
	r.tick(2e9)
	r.idle()
	r.wantStarts("afterward", 0, 6)
}

func TestOffloadDoesNotRelyOnAStateFileThatWasFoundCorrupt(t *testing.T) {
	r := newTieredLeader(t, 8, tiered(-1, -1))
	r.upload(8)
	r.restart()
	r.fs.Inject(&mem.Fault{Kind: core.DiskSync, Path: "topics*.state.new", Count: -1})
	r.lead(2)
	for _, g := range r.log.segments {
		g.statePoint, g.stateVerified = 0, false // as the scrubber does
	}
	r.configure(func(o *LogOptions) { o.LocalRetentionBytes = 0 })
	r.idle()
	r.wantStarts("without a verified state", 0, 0)
}

func TestOffloadKeepsTheSegmentWithTheNewestState(t *testing.T) {
	r := newTieredLeader(t, 8, tiered(-1, -1))
	r.upload(8)
	r.restart()
	r.fs.Inject(&mem.Fault{Kind: core.DiskSync, Path: "topics*.state.new", Count: -1})
	r.lead(2)
	r.configure(func(o *LogOptions) { o.LocalRetentionBytes = 0 })
	r.idle()
	r.wantStarts("while no later state can be written", 0, 6)
	r.fs.ClearFaults()
	r.tick(2e9)
	r.idle()
	r.wantStarts("afterward", 0, 8)
}

func TestOlderStateFileRecoversAnOffloadedLog(t *testing.T) {
	r := newTieredLeader(t, 0, tiered(-1, 600<<10))
	for range 17 {
		r.produce(1)
		r.idle()
	}
	r.upload(17)
	r.idle()
	r.wantStarts("after the upload", 0, 6)
	r.stop()
	f, err := r.fs.Open(r.log.active().statePath())
	if err == nil {
		_, err = f.WriteAt([]byte("corrupt"), format.FileHeaderBytes)
	}
	if err != nil || errors.Join(f.Sync(), f.Close()) != nil {
		t.Fatal(err)
	}
	r.powerCut()
	if r.log.states.index >= r.indexes[16] {
		t.Fatalf("recovery used the state at index %d, not an older one", r.log.states.index)
	}
	if r.commitAll(); r.log.offloadLimit() != 17 {
		t.Fatalf("the recovered manifest ends at %d, want 17", r.log.offloadLimit())
	}
	r.wantStarts("after the recovery", 0, 6)
}

func TestOffloadKeepsEpochsBackToTheLogStart(t *testing.T) {
	r := newTieredLeader(t, 3, tiered(-1, 0))
	for epoch := core.Term(2); epoch <= 4; epoch++ {
		r.lead(epoch)
		r.produce(3)
	}
	if err := r.store.Trim(r.log, 4); err != nil {
		t.Fatal(err)
	}
	r.upload(12)
	r.idle()
	if first := r.log.Epochs().Starts[0].Term; first != 2 {
		t.Errorf("the table begins with epoch %d, want 2", first)
	}
	r.restart()
	r.wantStarts("after the upload", 4, 12)
	if term, end, _ := r.log.Epochs().End(2, r.log.end); term != 2 || end != 6 {
		t.Errorf("a reader in epoch 2 is told that epoch %d ends at %d, want epoch 2 and 6", term, end)
	}
}

func TestCorruptSegmentIsOffloadedEarly(t *testing.T) {
	r := newTieredLeader(t, 14, tiered(-1, -1))
	r.upload(8)
	r.restart()
	r.lead(2)
	for _, offset := range []core.Offset{4, 7} { // the second segment is uploaded, the third only in part
		r.corrupt(offset)
		if _, err := r.reader().read(offset, offset+1, 1); err == nil {
			t.Fatalf("offset %d is not corrupt", offset)
		}
	}
	r.idle()
	if lost := r.log.CorruptRanges(); r.log.LocalStart() != 6 || len(lost) != 1 || lost[0].Start != 7 {
		t.Fatalf("the local start is %d, want 6; corrupt: %+v", r.log.LocalStart(), lost)
	}
	r.upload(14)
	r.idle()
	r.wantStarts("after the next upload", 0, 9)
}

func TestFillingDiskOffloadsJustEnough(t *testing.T) {
	r := newTieredLeader(t, 14, func(o *storeFixtureOptions) {
		tiered(-1, -1)(o)
		o.store.FreeBytesLow, o.store.FreeBytesHigh = 1, 128<<10
	})
	r.upload(14)
	r.tick(spaceCheckNanos)
	r.idle()
	r.wantStarts("with free space", 0, 0)
	total, free, _ := r.fs.Space()
	r.fs.SetCapacity(total - free + offloadWatermarks*128<<10 - 300<<10)
	for range 3 {
		r.tick(spaceCheckNanos)
		r.idle()
	}
	r.wantStarts("300 KiB short", 0, 6)
}

func TestCopyStartsAtTheRemoteEnd(t *testing.T) {
	leader := newTieredLeader(t, 14, tiered(-1, 700<<10))
	leader.upload(10)
	leader.idle()
	leader.wantStarts("on the leader", 0, 3)
	r := newReplica(t, tiered(-1, -1))
	r.mustCopy(leader.fixtureReplica)
	r.wantStarts("after a copy", 0, 10)
	r.powerCut()
	r.wantStarts("after a power failure", 0, 10)
	if r.sum != leader.sum || r.log.offloadLimit() != 10 {
		t.Fatalf("the copy has another state, or a manifest that ends at %d", r.log.offloadLimit())
	}
	r.verify()

	leader.bucketHidden = true
	r = newReplica(t, tiered(-1, -1))
	r.mustCopy(leader.fixtureReplica)
	r.wantStarts("after a copy without the bucket", 0, 3)
}

func TestUploadDoesNotRestartACopy(t *testing.T) {
	leader := newTieredLeader(t, 14, tiered(-1, -1))
	leader.upload(2)
	r := newReplica(t, tiered(-1, -1))
	if err := r.copyFrom(leader.fixtureReplica, func() {
		if leader.manifest.Next < 14 {
			leader.upload(14)
		}
	}); err != nil {
		t.Fatal(err)
	}
	r.wantStarts("after the copy", 0, 2)
}

func TestFollowerOffloadsByItsOwnManifest(t *testing.T) {
	leader, r := newTieredLeader(t, 14, tiered(-1, -1)), newReplica(t, tiered(-1, -1))
	leader.upload(4)
	older := leader.log.index
	leader.upload(13)
	r.catchUp(leader.fixtureReplica)
	r.store.Commit(r.log, older)
	r.configure(func(o *LogOptions) { o.LocalRetentionBytes = 0 })
	for range 8 {
		r.tick(10e6)
	}
	if r.log.LocalStart() > 3 {
		t.Fatalf("the follower has offloaded up to %d, but has applied only a manifest up to 4", r.log.LocalStart())
	}
	r.idle()
	r.wantStarts("after the commit", 0, 12)
}

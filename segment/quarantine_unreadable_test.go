package segment

import (
	"path"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/inspect"
)

// quarantinedOffsets returns the base offsets of the batches that can be exported from quarantine.
func (r *fixtureReplica) quarantinedOffsets() (offsets []core.Offset) {
	r.t.Helper()
	dirs, err := r.fs.List(datadir.QuarantineDir)
	if format.IgnoreMissing(err) != nil {
		r.t.Fatal(err)
	}
	for _, dir := range dirs {
		o := inspect.ExportOptions{Partition: replicaID, Quarantined: path.Join(datadir.QuarantineDir, dir.Name)}
		if _, err := inspect.Export(r.fs, r.fs, o, func(b proto.Batch) error {
			offsets = append(offsets, core.Offset(b.BaseOffset()))
			return nil
		}); err != nil {
			r.t.Fatal(err)
		}
	}
	return offsets
}

// breakSector gives the second segment a confirmed bad sector in its first record, and returns that record's offset.
func (r *fixtureReplica) breakSector() core.Offset {
	r.t.Helper()
	g := r.log.segments[1]
	r.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: g.path, Count: -1, Start: 8 << 10, End: 8<<10 + 1})
	if r.reader().verify(); len(g.badSectors.Holes()) == 0 {
		r.t.Fatal("the sector is not confirmed")
	}
	return g.header.BaseOffset
}

func TestOffloadQuarantinesASegmentWithABadSector(t *testing.T) {
	r := newTieredLeader(t, 14, tiered(-1, -1))
	r.restart()
	r.lead(2)
	offset := r.breakSector()
	r.fs.Inject(&mem.Fault{Kind: core.DiskRename, Path: r.log.segments[1].path})
	r.upload(8)
	for range 10 {
		r.idle()
		r.tick(writerRetryNanos)
	}
	r.fs.ClearFaults()
	if kept := r.quarantinedOffsets(); r.log.LocalStart() != 6 || len(kept) == 0 || kept[0] != offset {
		t.Errorf("the local start is %d, and offsets %v are in quarantine; want 6, and the segment at %d", r.log.LocalStart(), kept, offset)
	}
}

func TestATrimQuarantinesASegmentWhoseRecordsWereGivenUp(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		r, _ := coldReplicas(t)
		offset, next := r.breakSector(), r.log.segments[2].header.BaseOffset
		keepFile := r.log.segments[1].stem() + format.KeepExtension
		r.store.KeepSegments(r.log, offset, offset+1)
		r.settle()
		if r.fs.ClearFaults(); restarts { // the sector recovers
			r.restart()
		}
		r.lead(2)
		r.writeLarge(9)
		r.commitAll()
		if err := r.store.Trim(r.log, next); err != nil {
			t.Fatal(err)
		}
		for range 60 {
			r.commitAll()
			r.tick(1e9)
		}
		if kept := r.quarantinedOffsets(); r.log.firstStored() != next || len(kept) != int(next-offset) || kept[0] != offset {
			t.Errorf("restart %t: the segments begin at %d, and offsets %v are in quarantine; want [%d, %d)",
				restarts, r.log.firstStored(), kept, offset, next)
		}
		if exists, err := fileExists(r.fs, keepFile); exists || err != nil {
			t.Errorf("restart %t: %s is left over: %v", restarts, keepFile, err)
		}
	}
}

func TestACopyQuarantinesOnlyUnreadableRecordsThatItLacks(t *testing.T) {
	for _, lacks := range []bool{false, true} {
		leader, r := coldReplicas(t)
		offset := r.breakSector()
		if lacks {
			leader.breakSector()
		}
		if err := r.copyFrom(leader, func() {}); err != nil {
			t.Fatal(err)
		}
		r.fs.ClearFaults()
		if kept := r.quarantinedOffsets(); slices.Contains(kept, offset) != lacks {
			t.Errorf("the copy lacks offset %d: %t, and offsets %v are in quarantine", offset, lacks, kept)
		}
	}
}

// The sector recovers and the broker restarts between the copy and the drop. A deleted topic keeps nothing.
func TestAReplicaThatLeavesKeepsASegmentThatACopyHasSkipped(t *testing.T) {
	for _, leaves := range []bool{false, true} {
		r, _ := coldReplicas(t)
		offset := r.breakSector()
		if _, err := r.readPieces(); err != nil {
			t.Fatal(err)
		}
		r.fs.ClearFaults()
		r.settle()
		r.restart()
		if r.reader().verify(); leaves {
			r.store.KeepUnreadable(r.log)
		}
		dropped := false
		r.store.DropLog(r.log, func() { dropped = true })
		r.tick(1e9)
		r.settle()
		if kept := r.quarantinedOffsets(); !dropped || slices.Contains(kept, offset) != leaves || slices.Contains(kept, 0) {
			t.Errorf("the replica leaves: %t, it is dropped: %t, and offsets %v are in quarantine", leaves, dropped, kept)
		}
	}
}

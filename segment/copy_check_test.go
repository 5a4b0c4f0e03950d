package segment

import (
	"bytes"
	"errors"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/transfer"
)

func TestACopyKeepsTheFirstRecordsThatItsSourceHasLost(t *testing.T) {
	leader, r := coldReplicas(t)
	want, first := r.records(), leader.log.segments[0]
	leader.stop()
	if err := errors.Join(leader.fs.Remove(first.path), format.SyncDirs(leader.fs, leader.log.id.dir())); err != nil {
		t.Fatal(err)
	}
	leader.powerCut()
	leader.commitAll()
	if r.mustCopy(leader); !bytes.Equal(r.records(), want) {
		t.Error("the follower has lost records")
	}
}

func TestACopyThatLacksRecordsReplacesNoLog(t *testing.T) {
	leader, r := coldReplicas(t)
	want := r.records()
	c, err := r.store.BeginCopy(r.log)
	for from, installed := leader.log.segments[1].header.BaseIndex, false; !installed && err == nil; from = c.Next() {
		p, readErr := leader.readPiece(from, 150<<10)
		if readErr != nil {
			t.Fatal(readErr)
		}
		if c.Next() == 0 { // a faulty source claims that its log begins here
			p.First = transfer.Point{Index: from, Offset: leader.log.segments[1].header.BaseOffset}
		}
		reported := false
		c.Write(p, func(done bool, e error) { reported, installed, err = true, done, e })
		r.until("the write", func() bool { return reported })
	}
	if !errors.Is(err, errCopyIncomplete) || !bytes.Equal(r.records(), want) {
		t.Fatalf("got %v, want the copy to be rejected and the log to be unchanged", err)
	}
	r.mustCopy(leader)
}

// A tiered source starts a copy at its first segment, as if the bucket had the earlier records.
func TestACopyKeepsTheFirstRecordsThatATieredSourceHasLost(t *testing.T) {
	leader, r := coldReplicas(t)
	want, first := r.records(), leader.log.segments[0]
	leader.stop()
	if err := errors.Join(leader.fs.Remove(first.path), format.SyncDirs(leader.fs, leader.log.id.dir())); err != nil {
		t.Fatal(err)
	}
	leader.powerCut()
	leader.commitAll()
	leader.configure(func(o *LogOptions) { o.Tiered = true })
	if err := r.copyFrom(leader, func() {}); !errors.Is(err, errCopyIncomplete) {
		t.Fatalf("got %v, want the first copy to be rejected", err)
	}
	if r.mustCopy(leader); !bytes.Equal(r.records(), want) {
		t.Error("the follower has lost records")
	}
}

func TestACopyKeepsRecordsThatAreMissingFromTheBucket(t *testing.T) {
	leader, r := newTieredLeader(t, 40, tiered(-1, 0)), newReplica(t, tiered(-1, -1))
	r.catchUp(leader.fixtureReplica)
	r.commitAll()
	leader.upload(20)
	leader.idle()
	leader.manifest.MissingNext = 4
	leader.upload(20)
	if err := r.copyFrom(leader.fixtureReplica, func() {}); !errors.Is(err, errCopyIncomplete) {
		t.Fatalf("got %v, want the first copy to be rejected", err)
	}
	before := r.store.Stats().CopiedBytes
	copied := func() core.Offset { return core.Offset(r.store.Stats().CopiedBytes-before) / tieredRecordBytes }
	err := r.copyFrom(leader.fixtureReplica, func() {
		if next := 20 + copied(); next > leader.manifest.Next && next < 38 {
			leader.upload(next) // the source's start keeps moving
		}
	})
	if r.wantStarts("after the copy", 0, 0); err != nil || copied() != 40 {
		t.Errorf("%d records were copied, want each of 40 once; the error is %v", copied(), err)
	}
}

// The follower ends before the leader's local log begins. The power fails at each step of its copy.
func TestALaggingReplicaIsQuarantinedIfTheBucketLacksItsRecords(t *testing.T) {
	for _, missingNext := range []core.Offset{0, 4} {
		leader, r := newTieredLeader(t, 9, tiered(-1, 0)), newReplica(t, tiered(-1, -1))
		r.catchUp(leader.fixtureReplica)
		r.commitAll()
		leader.produce(31)
		leader.upload(30)
		leader.idle()
		leader.manifest.MissingNext = missingNext
		leader.upload(30)
		saved := func(f *fixtureReplica) int {
			return len(f.quarantinedOffsets())
		}
		want, seed := 9*min(int(missingNext), 1), uint64(0)
		r.fs.Inject(&mem.Fault{Kind: core.DiskRename, Path: r.log.id.dir()})
		r.fs.Inject(&mem.Fault{Kind: core.DiskRemove, Path: format.CopyDir(replicaID) + "/" + quarantineMarker})
		err := r.copyFrom(leader.fixtureReplica, func() {
			r.tick(500e6)
			seed++
			if f := r.fork(seed); f.log.LocalStart() > 0 && saved(f) != want {
				t.Fatalf("cut %d: %d records are in quarantine, want %d", seed, saved(f), want)
			}
		})
		if err != nil || r.log.LocalStart() != 30 || saved(r) != want {
			t.Errorf("the copy begins at %d (%v), and %d records are in quarantine, want %d", r.log.LocalStart(), err, saved(r), want)
		}
		r.verify()
	}
}

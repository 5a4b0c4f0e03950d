package segment

import (
	"bytes"
	"errors"
	"path"
	"syscall"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

// failToOpen starts the store as a cluster node does when it cannot open the replicated log.
func (r *fixtureReplica) failToOpen(want error) *CorruptReplica {
	r.t.Helper()
	q := []LogRequest{{Identity: fixtureIdentity(replicaID), Options: r.logOptions(), Owner: r}}
	if r.store.OpenLogs(q); !errors.Is(q[0].Err, want) {
		r.t.Fatalf("opening the log returned %v, want %v", q[0].Err, want)
	}
	r.filler = r.open(fillerID)
	if err := r.store.HoldFailedLogs(func(core.PartitionID) bool { return true }); err != nil {
		r.t.Fatal(err)
	}
	r.store.Start()
	return q[0].Corrupt
}

// killWithCorruptSegment kills the process, and overwrites the first segment's header and first write.
func (r *fixtureReplica) killWithCorruptSegment() (segment string) {
	segment = r.log.segments[0].path
	r.kill(1)
	r.patch(segment, 0, bytes.Repeat([]byte{0xff}, format.FileHeaderBytes+core.DiskAlignment))
	return segment
}

func TestAReplicaThatCannotBeOpenedStartsOverAsSuspect(t *testing.T) {
	for _, interrupted := range []bool{false, true} {
		leader, r := newReplica(t, nil), newReplica(t, nil)
		leader.lead(1)
		leader.write(4, 70<<10)
		leader.commitAll()
		r.promise(1)
		r.catchUp(leader)
		segment := r.killWithCorruptSegment()
		corrupt, moved := r.failToOpen(format.ErrFileHeader), errors.New("the files were not moved")
		r.store.QuarantineReplica(corrupt, func(_ string, err error) { moved = err })
		if r.settle(); moved != nil || corrupt.Promised != 1 {
			t.Fatalf("error %v, promised epoch %d; want epoch 1", moved, corrupt.Promised)
		}
		if interrupted { // the power fails before the journal has the suspect flag
			r.powerCut()
		} else {
			r.log = r.store.CreateReplacement(corrupt, r.logOptions(), r)
		}
		r.promise(1)
		r.settle()
		entries, err := r.fs.List(datadir.QuarantineDir)
		if err != nil || len(entries) != 1 || !entries[0].IsDir {
			t.Fatalf("quarantine has %+v (%v), want only the replica's directory", entries, err)
		}
		r.readAll(path.Join(datadir.QuarantineDir, entries[0].Name, path.Base(segment)))
		if r.powerCut(); !r.log.Suspect() || r.log.LastIndex() >= leader.log.LastIndex() {
			t.Fatalf("interrupted %t: suspect %t, index %d; want a suspect replica that lacks entries",
				interrupted, r.log.Suspect(), r.log.LastIndex())
		}
		r.catchUp(leader)
		r.store.ClearSuspect(r.log)
		r.settle()
		r.restart()
		if r.commitAll(); r.log.Suspect() || r.sum != leader.sum {
			t.Fatalf("after catching up: suspect %t, state %d, want the leader's state %d", r.log.Suspect(), r.sum, leader.sum)
		}
	}
}

func TestAReplicaThatIsSetAsideIsNotReplaced(t *testing.T) {
	r := newReplica(t, nil)
	r.lead(1)
	r.write(4, 70<<10)
	r.store.SetAside(r.log, true)
	r.settle()
	if r.killWithCorruptSegment(); r.failToOpen(format.ErrFileHeader) != nil {
		t.Fatal("the replica may be replaced")
	}
}

func TestOnlyCorruptionAllowsReplacingAReplica(t *testing.T) {
	for err, want := range map[error]bool{syscall.EIO: true, syscall.EACCES: false} {
		r := newReplica(t, nil)
		r.lead(1)
		r.write(4, 70<<10)
		segment := r.log.segments[0].path
		r.kill(1)
		r.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: segment, Count: -1, Err: err})
		if got := r.failToOpen(err) != nil; got != want {
			t.Errorf("after %v, the replica may be replaced: %t, want %t", err, got, want)
		}
	}
}

func TestAnOperatorCanDiscardAReplicaWithACorruptHeldFile(t *testing.T) {
	r := newReplica(t, nil)
	r.lead(1)
	r.write(4, 10)
	r.commitAll()
	held := format.QuarantinedFramesPath(replicaID, 1)
	if err := errors.Join(r.fs.MakeDir(path.Dir(held)), format.WriteFile(r.fs, held, []byte("corrupt"), true),
		format.WriteFile(r.fs, format.DiscardPath(replicaID), nil, true),
		r.fs.SyncDir(path.Dir(held)), r.fs.SyncDir(".")); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		r.powerCut()
		if r.settle(); r.log.LastIndex() != 0 || !r.log.Suspect() {
			t.Fatalf("index %d, suspect %t; want an empty suspect replica", r.log.LastIndex(), r.log.Suspect())
		}
	}
}

func TestAnOperatorCanDiscardAReplicaThatIsSetAside(t *testing.T) {
	for _, size := range []int{10, 70 << 10} { // in the journal, and in a segment
		leader, r := newReplica(t, nil), newReplica(t, nil)
		r.lead(1)
		r.write(4, size)
		r.commitAll()
		r.store.SetAside(r.log, true)
		r.promise(2)
		f, err := r.fs.Create(format.DiscardPath(replicaID))
		if err != nil || errors.Join(f.Close(), r.fs.SyncDir(".")) != nil {
			t.Fatal(err)
		}
		for range 2 {
			r.powerCut()
			if r.settle(); r.log.LastIndex() != 0 || r.log.IsSetAside() || !r.log.Suspect() || r.log.Promise().Epoch != 2 {
				t.Fatalf("index %d, set aside %t, suspect %t, promise %+v; want an empty suspect replica with its promise",
					r.log.LastIndex(), r.log.IsSetAside(), r.log.Suspect(), r.log.Promise())
			}
		}
		leader.lead(2)
		leader.write(2, 20)
		r.catchUp(leader)
		r.restart()
		if r.commitAll(); !bytes.Equal(r.records(), leader.records()) {
			t.Fatal("the replica was discarded again")
		}
	}
}

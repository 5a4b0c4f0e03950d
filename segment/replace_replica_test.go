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

// openOrReplace opens the replicated log as a cluster node does, without starting the store.
func (r *fixtureReplica) openOrReplace() error {
	r.t.Helper()
	q := []LogRequest{{Identity: fixtureIdentity(replicaID), Options: r.logOptions(), Owner: r}}
	if r.store.OpenLogs(q); q[0].Err == nil {
		r.t.Fatal("the corrupt log opens")
	}
	r.store.ReplaceReplica(&q[0])
	r.log = q[0].Log
	return q[0].Err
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
		if err := r.openOrReplace(); err != nil {
			t.Fatal(err)
		}
		if interrupted { // the power fails before the journal has the suspect flag
			r.powerCut()
		} else {
			r.filler = r.open(fillerID)
			r.store.Start()
		}
		r.settle()
		entries, err := r.fs.List(datadir.QuarantineDir)
		if err != nil || len(entries) != 1 || !entries[0].IsDir {
			t.Fatalf("quarantine has %+v (%v), want only the replica's directory", entries, err)
		}
		r.readAll(path.Join(datadir.QuarantineDir, entries[0].Name, path.Base(segment)))
		if r.powerCut(); !r.log.Suspect() || r.log.Promise().Epoch != 1 || r.log.LastIndex() >= leader.log.LastIndex() {
			t.Fatalf("interrupted %t: suspect %t, promise %+v, index %d; want a suspect replica that lacks entries and keeps its promise",
				interrupted, r.log.Suspect(), r.log.Promise(), r.log.LastIndex())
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
	segment := r.killWithCorruptSegment()
	if err := r.openOrReplace(); !errors.Is(err, format.ErrFileHeader) {
		t.Fatalf("got %v, want the error about the header", err)
	}
	r.readAll(segment)
}

func TestAReplicaWithReadErrorsIsNotReplaced(t *testing.T) {
	r := newReplica(t, nil)
	r.lead(1)
	r.write(4, 70<<10)
	segment := r.log.segments[0].path
	r.kill(1)
	r.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: segment, Count: -1, Err: syscall.EIO})
	if err := r.openOrReplace(); !errors.Is(err, syscall.EIO) {
		t.Fatalf("got %v, want the read error", err)
	}
	r.fs.ClearFaults()
	r.readAll(segment)
}

package segment

import (
	"bytes"
	"errors"
	"io/fs"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

// replicaDirFS records how one run of the store uses the test replica's files.
type replicaDirFS struct {
	*mem.FS
	readOnly      bool
	lists         int
	writable      []string // all files that were opened for writing
	beforeRemoval *mem.FS  // the disk if the process is killed just before it removes the directory
}

func (f *replicaDirFS) List(dir string) ([]core.DirEntry, error) {
	if dir == fixtureIdentity(replicaID).dir() {
		f.lists++
	}
	return f.FS.List(dir)
}

func (f *replicaDirFS) Open(name string) (core.File, error) {
	if f.readOnly {
		return nil, fs.ErrPermission
	}
	f.writable = append(f.writable, name)
	return f.FS.Open(name)
}

func (f *replicaDirFS) RemoveAll(dir string) error {
	if dir == fixtureIdentity(replicaID).dir() && f.beforeRemoval == nil {
		f.beforeRemoval = f.Kill(1)
	}
	return f.FS.RemoveAll(dir)
}

// newLoneReplica returns a replica whose directory has one segment and no other files.
func newLoneReplica(t *testing.T) (*fixtureReplica, *replicaDirFS) {
	files := new(replicaDirFS)
	r := newReplica(t, func(o *storeFixtureOptions) {
		o.files = func(disk core.FS) core.FS {
			*files = replicaDirFS{FS: disk.(*mem.FS)}
			return files
		}
	})
	r.lead(1)
	r.write(2, 100<<10)
	return r, files
}

// startAndSurvey runs startup on a disk until the logs can be opened. known is whether the metadata has the
// replica's partition.
func (r *fixtureReplica) startAndSurvey(disk *mem.FS, known bool) {
	r.t.Helper()
	if disk == nil {
		r.t.Fatal("the test did not reach its crash point")
	}
	r.fs = disk
	r.start()
	if entries, err := disk.List(fixtureIdentity(replicaID).dir()); err != nil || len(entries) != 1 {
		r.t.Fatalf("the directory has %v, want one segment: %v", entries, err)
	}
	if _, err := r.dataDir.QuarantineDirs(nil, func(core.TopicID, core.PartitionNumber, core.PartitionID) bool {
		return known
	}); err != nil {
		r.t.Fatal(err)
	}
}

func TestStartupListsALoneSegmentsDirectoryOnce(t *testing.T) {
	r, files := newLoneReplica(t)
	want := r.records()
	r.startAndSurvey(r.fs.Kill(1), true)
	if r.reopen(); files.lists != 1 {
		t.Errorf("the directory was listed %d times, want 1", files.lists)
	}
	if r.dataDir.TakeLoneSegment(r.log.id.dir()) != nil {
		t.Error("a retry would reuse the listing, although recovery can change the directory")
	}
	if !bytes.Equal(r.records(), want) {
		t.Error("the recovered records differ from the written ones")
	}
}

func TestRecoveryIgnoresAStaleListing(t *testing.T) {
	reopenEmpty := func(t *testing.T, r *fixtureReplica) {
		t.Helper()
		if r.reopen(); r.log.LastIndex() != 0 || len(r.log.segments) != 0 {
			t.Errorf("got index %d and %d segments, want an empty log", r.log.LastIndex(), len(r.log.segments))
		}
	}
	t.Run("copied", func(t *testing.T) {
		leader, _ := behindTheStart(t)
		r, files := newLoneReplica(t)
		r.promise(5)
		r.mustCopy(leader)
		r.startAndSurvey(files.beforeRemoval, true)
		if r.reopen(); r.sum != leader.sum || !bytes.Equal(r.records(), leader.records()) {
			t.Error("the recovered log differs from the leader's")
		}
	})
	t.Run("dropped", func(t *testing.T) {
		r, files := newLoneReplica(t)
		done := false
		r.store.DropLog(r.log, func() { done = true })
		r.until("the deletion", func() bool { r.pass(1e6); return done })
		r.startAndSurvey(files.beforeRemoval, true)
		reopenEmpty(t, r)
	})
	t.Run("discarded", func(t *testing.T) {
		r, _ := newLoneReplica(t)
		if err := format.WriteFile(r.fs, format.DiscardPath(replicaID), nil, true); err != nil {
			t.Fatal(err)
		}
		r.startAndSurvey(r.fs.Kill(1), true)
		reopenEmpty(t, r)
	})
	t.Run("quarantined", func(t *testing.T) {
		r, _ := newLoneReplica(t)
		r.startAndSurvey(r.fs.Kill(1), false)
		if r.dataDir.TakeLoneSegment(fixtureIdentity(replicaID).dir()) != nil {
			t.Error("the listing was kept after the directory was moved")
		}
	})
	t.Run("deleted, and the path is reused", func(t *testing.T) {
		r, _ := newLoneReplica(t)
		r.startAndSurvey(r.fs.Kill(1), true)
		id := fixtureIdentity(replicaID)
		id.Partition = 99
		if err := r.fs.RemoveAll(id.dir()); err != nil {
			t.Fatal(err)
		}
		if _, err := r.store.OpenLog(id, r.logOptions(), r); err != nil {
			t.Error(err)
		}
	})
}

// A file that is opened for writing uses readahead, which makes preallocated space look written.
func TestIntactHeadersAreNotOpenedForWriting(t *testing.T) {
	r, files := newLoneReplica(t)
	r.kill(1) // without QuarantineDirs, recovery reads the header itself
	files.writable = nil
	q := LogRequest{Identity: fixtureIdentity(replicaID), Options: r.logOptions(), Owner: r}
	r.store.beginOpen(&q)
	if err := q.recovery.listSegments(); err != nil || len(q.recovery.log.segments) != 1 {
		t.Fatalf("found %d segments, want 1: %v", len(q.recovery.log.segments), err)
	}
	if len(files.writable) > 0 {
		t.Errorf("opened %v for writing", files.writable)
	}
}

func TestALogWithAReadOnlySegmentDoesNotOpen(t *testing.T) {
	r, files := newLoneReplica(t)
	r.startAndSurvey(r.fs.Kill(1), true)
	files.readOnly = true
	q := LogRequest{Identity: fixtureIdentity(replicaID), Options: r.logOptions(), Owner: r}
	r.store.beginOpen(&q)
	if q.recovery.scan(); !errors.Is(q.recovery.err, fs.ErrPermission) {
		t.Errorf("got %v, want a permission error", q.recovery.err)
	}
}

package segment

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

// failedRemoval returns a log whose first segment has been trimmed, and that segment's file, which could not be removed.
func failedRemoval(t *testing.T) (*fixture, *storeFixtureOwner, string) {
	r := newFixture(t, func(o *storeFixtureOptions) { o.log.SegmentBytes, o.log.RetentionNanos = 1<<20, -1 })
	o := r.serve(16)[0]
	for range 25 {
		o.append(1, 100<<10)
		r.settle()
	}
	name := o.log.segments[0].path
	fault := r.fs.Inject(&mem.Fault{Kind: core.DiskRemove, Path: name, Count: -1})
	if err := r.store.SetLogStart(o.log, o.log.segments[1].header.BaseOffset); err != nil {
		t.Fatal(err)
	}
	r.until("the removal", func() bool { r.tick(1e8); return fault.Hits() > 0 })
	r.fs.ClearFaults()
	return r, o, name
}

func (r *fixture) exists(name string) bool {
	r.t.Helper()
	exists, err := format.FileExists(r.fs, name)
	if err != nil {
		r.t.Fatal(err)
	}
	return exists
}

func TestAFailedRemovalIsRetried(t *testing.T) {
	r, _, name := failedRemoval(t)
	if r.tick(writerRetryNanos); r.exists(name) {
		t.Errorf("%s is still there", name)
	}
}

// A replica can leave a node and return, and its new log then uses the same file names.
func TestARetriedRemovalSparesTheNextLog(t *testing.T) {
	r, o, name := failedRemoval(t)
	r.store.DropLog(o.log, nil)
	r.settle()
	o = r.create(16)
	o.append(1, 100<<10)
	r.settle()
	if r.tick(writerRetryNanos); !r.exists(name) {
		t.Errorf("the new log has lost %s", name)
	}
}

func TestAFailedRemovalOfADeletedPartitionIsRetried(t *testing.T) {
	r := newFixture(t, nil)
	o := r.serve(16)[0]
	o.append(1, 100<<10)
	r.settle()
	name, reports := o.log.segments[0].path, 0
	fault := r.fs.Inject(&mem.Fault{Kind: core.DiskRemove, Count: 2})
	r.store.DropLog(o.log, func() { reports++ })
	for range 4 {
		r.tick(writerRetryNanos)
	}
	if fault.Hits() != 2 || r.exists(name) || reports != 1 {
		t.Errorf("after %d failures, the drop was reported %d times, and the file exists: %t", fault.Hits(), reports, r.exists(name))
	}
}

// A failing disk can hold up a worker for long enough that the next log has created its files.
func TestADropWaitsForARetriedRemoval(t *testing.T) {
	r, o, _ := failedRemoval(t)
	r.clock.advance(writerRetryNanos)
	r.store.Tick(r.clock.mono)
	i := slices.IndexFunc(r.workers.jobs, func(j core.Job) bool { _, ok := j.(*removeFilesJob); return ok })
	retry, dropped := r.workers.jobs[i], false
	r.workers.jobs = slices.Delete(r.workers.jobs, i, i+1)
	r.store.DropLog(o.log, func() { dropped = true })
	if r.tick(writerRetryNanos); dropped {
		t.Fatal("the directory can be used again while a removal is running in it")
	}
	retry.Run()
	retry.Done()
	if r.tick(writerRetryNanos); !dropped {
		t.Error("the drop has not finished")
	}
}

func TestALogMovesOnlyAfterItsFailedRemovals(t *testing.T) {
	r, o, _ := failedRemoval(t)
	if r.store.CanMove(o.log) {
		t.Error("the log can move, which would end the retries")
	}
	if r.tick(writerRetryNanos); !r.store.CanMove(o.log) {
		t.Error("the log can't move after the removal")
	}
}

// A removal's first attempt can be as slow as a retry. Installing a copy waits in the same way as a move.
func TestASlowRemovalDelaysADropAndAMove(t *testing.T) {
	r := newFixture(t, nil)
	o := r.serve(16)[0]
	o.append(1, 100<<10)
	r.settle()
	r.store.removals.removeLogFiles(o.log, "", o.log.segments[0].path+format.TempSuffix)
	i := slices.IndexFunc(r.workers.jobs, func(j core.Job) bool { _, ok := j.(*removeFilesJob); return ok })
	removal, dropped := r.workers.jobs[i], false
	r.workers.jobs = slices.Delete(r.workers.jobs, i, i+1)
	for range 10 {
		if r.tick(writerRetryNanos); !r.store.CanMove(o.log) || r.store.Settle(o.log) {
			t.Error("a move must be able to start, and must wait for the removal")
			break
		}
	}
	r.store.DropLog(o.log, func() { dropped = true })
	if r.tick(writerRetryNanos); dropped {
		t.Fatal("the directory can be used again while a removal is running in it")
	}
	removal.Run()
	removal.Done()
	if r.tick(writerRetryNanos); !dropped {
		t.Error("the drop has not finished")
	}
}

// Compaction removes its inputs even while a read uses them. A later log in that directory has the same file names.
func TestARemovalThatWaitsForAReaderSparesTheNextLog(t *testing.T) {
	r, o := compactedFixture(t, LogOptions{RetentionNanos: -1})
	o.appendKeyed("first", make([]byte, 100<<10))
	r.settle()
	g := o.log.segments[0]
	g.readers++
	o.overwrite()
	if r.pass(time.Minute); !g.removing {
		t.Fatal("compaction has not replaced the segment")
	}
	dropped := false
	r.store.DropLog(o.log, func() { dropped = true })
	if r.tick(writerRetryNanos); dropped {
		t.Fatalf("the directory can be used again, although %s is still to be removed", g.path)
	}
	r.store.removals.unpin(g)
	if r.pass(time.Minute); !dropped {
		t.Error("the drop has not finished")
	}
}

func TestARemovalContinuesAfterItsSegmentsIndexIsLoaded(t *testing.T) {
	r, o := compactedFixture(t, LogOptions{RetentionNanos: -1})
	r.store.PauseCompaction(o.log)
	o.overwrite()
	g := o.log.segments[0]
	r.store.indexes.drop(g)
	r.store.indexes.load(g, noopIndexWaiter{})
	o.log.segments = o.log.segments[1:]
	if r.store.removals.removeSegment(g); g.removed {
		t.Fatal("the removal has not waited for the index")
	}
	if r.pass(2 * time.Minute); r.exists(g.path) || len(r.store.removals.unfinished) > 0 {
		t.Errorf("the removal of %s has not finished", g.path)
	}
}

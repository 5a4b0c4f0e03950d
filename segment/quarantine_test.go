package segment

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

// A directory whose name parses as a known partition's but is not in canonical form would never be
// opened. It is quarantined and reported instead of going unnoticed.
func TestNonCanonicalDirectoryNamesAreQuarantined(t *testing.T) {
	r := newFixture(t, nil)
	owners := r.serve(16)
	owners[0].append(1, 100)
	r.settle()
	owners[0].append(1, 100<<10)
	r.settle()
	id := fixtureIdentity(16)
	dir := id.dir()
	topic := path.Dir(dir)
	for _, name := range []string{"01", "00000001"} {
		if err := r.fs.MakeDir(path.Join(topic, name)); err != nil {
			t.Fatal(err)
		}
	}
	moved, err := r.dataDir.QuarantineDirs(backwards, func(core.TopicID, core.PartitionNumber,
		core.PartitionID) bool {
		return true
	})
	if err != nil || len(moved) != 2 ||
		slices.Contains(moved, path.Join(datadir.QuarantineDir, path.Base(topic),
			path.Base(dir))) {
		t.Fatalf("moved %v, %v", moved, err)
	}
	if list, err := r.fs.List(dir); err != nil || len(list) == 0 {
		t.Fatalf("the partition's own folder: %v, %v", list, err)
	}
}

// A log that was opened without its files continues in a segment that does not begin at index 1.
func TestLogWithoutFilesOpensAgainAfterAKill(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) { o.store.StateBytes = 64 << 20 })
	owners := r.serve(16, 17)
	owners[0].append(1, 100<<10)
	r.settle()
	r.recycleAll(owners[1]) // only the segment has the batch now
	r.stop()
	id := fixtureIdentity(16)
	if err := r.fs.RemoveAll(id.dir()); err != nil {
		t.Fatal(err)
	}
	r.start()
	o, other := r.open(16), r.open(17)
	r.store.Start()
	o.append(1, 100<<10)
	r.settle()
	r.tick(1e9)
	r.recycleAll(other)
	end := o.log.EndOffset()
	r.kill(1)
	if got := r.open(16).log.EndOffset(); end != 2 || got != end {
		t.Errorf("the log ends at %d before the kill and at %d after it, want 2", end, got)
	}
}

// A crash can interrupt the removal of a deleted partition after any of its files. What is left must be
// recognized as that partition's or be empty, also if some of it can't be read.
func TestLeftoversOfADeletedPartitionAreNotQuarantined(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) { o.store.StateBytes = 64 << 10 })
	r.serve(16)[0].append(1, 100<<10)
	r.settle()
	r.tick(1e9)
	r.stop()
	id := fixtureIdentity(16)
	for _, size := range []int{0, 3 * core.DiskAlignment} { // files that were only just created
		if err := format.WriteFile(r.fs, path.Join(id.dir(), fmt.Sprint(size, format.TempSuffix)), make([]byte, size), true); err != nil {
			t.Fatal(err)
		}
	}
	entries, err := r.fs.List(id.dir())
	if err != nil || len(entries) < 4 {
		t.Fatalf("the files are %v, %v", entries, err)
	}
	for removed := range 1 << len(entries) {
		for failures := range 4 {
			c := r.branch(r.fs.Kill(1))
			for i, e := range entries {
				if removed>>i&1 != 0 && c.fs.Remove(path.Join(id.dir(), e.Name)) != nil {
					t.Fatalf("cannot remove %s", e.Name)
				}
			}
			if failures > 0 {
				c.fs.Inject(&mem.Fault{Kind: core.DiskRead, Count: failures})
			}
			deleted := false
			moved, err := c.dataDir.QuarantineDirs(nil, func(_ core.TopicID, _ core.PartitionNumber, found core.PartitionID) bool {
				deleted = found == id.Partition
				return deleted
			})
			if _, missing := c.fs.List(id.dir()); err != nil || len(moved) > 0 || failures == 0 && !deleted && missing == nil {
				t.Fatalf("without the files %b of %v, after %d failed reads: quarantined %v, recognized %t, error %v",
					removed, entries, failures, moved, deleted, err)
			}
		}
	}
}

func TestUnrecognizableDataIsQuarantined(t *testing.T) {
	r := newFixture(t, nil)
	dir := format.PartitionDir(core.TopicID{9}, 0)
	content := append(make([]byte, 2*format.ScanWindowBytes), 1)
	if err := errors.Join(r.fs.MakeDir(dir), format.WriteFile(r.fs, path.Join(dir, "data"), content, true)); err != nil {
		t.Fatal(err)
	}
	moved, err := r.dataDir.QuarantineDirs(nil, func(core.TopicID, core.PartitionNumber, core.PartitionID) bool { return false })
	if err != nil || len(moved) != 1 || !r.exists(path.Join(moved[0], "data")) {
		t.Errorf("quarantined %v, error %v", moved, err)
	}
}

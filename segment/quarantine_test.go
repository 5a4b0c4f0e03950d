package segment

import (
	"path"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/datadir"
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

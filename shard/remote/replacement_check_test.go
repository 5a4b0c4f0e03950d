package remote_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/remote"
)

// overlappingSlabs is a faulty allocator, whose slabs each overlap the one before.
type overlappingSlabs struct {
	memory []byte
}

func (s *overlappingSlabs) Get(bytes int) *core.Slab {
	slab := core.HeapSlabs{}.Get(bytes)
	slab.Bytes, s.memory = s.memory[:len(slab.Bytes)], s.memory[len(slab.Bytes)-100:]
	return slab
}

func TestAnObjectThatIsCorruptInMemoryIsNotUploaded(t *testing.T) {
	b := newBroker(t, small, "local.retention.ms", "0")
	ports := &b.Owner(b.id).Ports
	slabs := ports.UploadSlabs
	ports.UploadSlabs = &overlappingSlabs{make([]byte, 8<<20)}
	b.produce(70)
	b.idle()
	if err := b.status().LastErr; err == nil || !strings.Contains(err.Error(), "corrupt in memory") ||
		len(b.dataKeys()) > 0 || b.localStart() > 0 {
		t.Fatalf("the error is %v, the bucket has %v, and the local log starts at %d", err, b.dataKeys(), b.localStart())
	}
	ports.UploadSlabs = slabs
	b.wait(time.Minute)
	b.flush()
	b.wantProtected()
}

func TestAnObjectLeavesOutOnlySkippedOffsets(t *testing.T) {
	for _, c := range []struct {
		offsets, skipped []core.Offset
		valid            bool
	}{
		{offsets: []core.Offset{0, 1, 2}, valid: true},
		{offsets: []core.Offset{1, 2}},
		{offsets: []core.Offset{0, 2}},
		{offsets: []core.Offset{0, 2}, skipped: []core.Offset{1}, valid: true},
		{offsets: []core.Offset{0, 3}, skipped: []core.Offset{1}},
	} {
		if err := remote.CheckObject(c.offsets, c.skipped); (err == nil) != c.valid {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestAManifestThatLacksAnObjectIsNotCommitted(t *testing.T) {
	b := newBroker(t, small, "local.retention.ms", "0")
	b.Bucket.Hold = matching(core.BucketPut, "/data/")
	b.produce(30)
	b.parts().Remote.ForgetFirstUpload()
	b.Bucket.Hold = nil
	b.wait(time.Minute)
	b.flush()
	if got := len(b.restored()); got != 30 {
		t.Fatalf("the bucket has %d of 30 records", got)
	}
	b.wantProtected()
}

func TestARewriteThatLacksAnObjectReplacesNothing(t *testing.T) {
	b := newBroker(t, small, compacted...)
	b.churn()
	b.produce(30) // for several objects
	b.wait(2 * sweepInterval)
	b.Bucket.Hold = matching(core.BucketPut, "/data/")
	if b.wait(8 * core.Day); !b.status().Rewriting {
		t.Fatalf("no rewrite is running: %+v", b.status())
	}
	before := b.manifest().Entries
	b.parts().Remote.EndRewriteEarly()
	b.Bucket.Hold = nil
	if b.wait(time.Minute); !slices.Equal(b.manifest().Entries[:len(before)], before) {
		t.Fatalf("the manifest has changed from %+v to %+v", before, b.manifest().Entries)
	}
	if b.flush(); b.status().LastErr == nil {
		t.Error("the status does not show that the rewrite has failed")
	}
	for range 4 {
		b.wait(sweepInterval)
	}
	if err := b.status().LastErr; err != nil || slices.Equal(b.manifest().Entries[:1], before[:1]) {
		t.Errorf("the rewrite was not tried again, and the error is %v", err)
	}
	b.wait(2 * sweepInterval)
	b.wantProtected()
	b.wantNoGarbage()
}

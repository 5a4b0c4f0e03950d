package remote_test

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/bucket/mem"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestRecordsReachTheBucketAtEveryDurability(t *testing.T) {
	for _, durability := range []string{"sync", "batch", "none"} {
		t.Run(durability, func(t *testing.T) {
			b := newBroker(t, small, "durability", durability)
			b.produce(70)
			b.wait(pointInterval)
			b.wantProtected()
			if m := b.manifest(); !m.Offloads || m.Next < 64 || m.Entries[0].Level < 2 {
				t.Errorf("expected an offloading manifest with nested pages, but found %+v", m)
			}
			if b.slabBytes() != 0 {
				t.Errorf("%d bytes of slabs are still in use", b.slabBytes())
			}
		})
	}
}

func TestABacklogIsUploadedFromTheLogStartOnDisk(t *testing.T) {
	b := newBroker(t, small, "remote.storage.enable", "false")
	b.produce(60)
	b.trim(13)
	b.restart()
	if b.parts().Remote != nil || len(b.Bucket.Store.Keys("")) > 0 {
		t.Fatal("a topic that is not tiered has an uploader, or has written to the bucket")
	}
	b.produce(5)
	b.set("remote.storage.enable", "true")
	b.wait(time.Second)
	b.wantProtected()
	if base := b.manifest().Entries[0].Base; base != 13 {
		t.Errorf("the first object begins at offset %d instead of the log start", base)
	}
}

func TestAnObjectCountsOnlyOnceItAndAllEarlierOnesAreStored(t *testing.T) {
	b := newBroker(t, small)
	var first string
	b.Bucket.Hold = func(op *core.BucketOp) bool {
		if first == "" && matching(core.BucketPut, "/data/")(op) {
			first = op.Key
		}
		return op.Key == first
	}
	b.produce(120)
	if m, puts := b.manifest(), b.count(core.BucketPut, "/data/"); m.Next != 0 || puts != 8 {
		t.Fatalf("expected 8 uploads and an empty manifest, but found %d and %+v", puts, m)
	}
	b.Bucket.Hold = nil
	b.flush()
	b.wantProtected()
}

func TestAManifestWaitsForItsPage(t *testing.T) {
	b := newBroker(t, small)
	b.Bucket.Hold = func(op *core.BucketOp) bool {
		return matching(core.BucketPut, "/data/")(op) && op.DataBytes() < object.HeaderBytes
	}
	b.produce(40)
	if m := b.manifest(); len(b.Bucket.Pending) != 1 || len(m.Entries) != 1 || m.Entries[0].IsPage() {
		t.Fatalf("expected one page in flight and one object in the manifest, but found %d and %+v",
			len(b.Bucket.Pending), m)
	}
	b.Bucket.Hold = nil
	b.flush()
	b.wantProtected()
}

func TestALeaderAppendsOneManifestAtATime(t *testing.T) {
	b := newBroker(t, func(o *port.RemoteOptions) { small(o); o.PageEntries = 64 })
	b.Bucket.Hold = matching(core.BucketPut, "/data/")
	b.produce(30)
	before, pending := b.parts().Log.LastIndex(), slices.Clone(b.Bucket.Pending)
	b.Held = true
	for _, stored := range pending {
		b.Bucket.Hold = func(op *core.BucketOp) bool { return op.Key != stored.Key }
		b.RunUntilIdle()
	}
	if appended := b.parts().Log.LastIndex() - before; len(pending) < 3 || appended != 1 || b.manifest().Next != 0 {
		t.Fatalf("after %d uploads, %d entries wait for the disk, and the manifest is %+v", len(pending), appended,
			b.manifest())
	}
}

// Only a manifest lets a full disk offload.
func TestAManifestIsCommittedOnAFullDisk(t *testing.T) {
	b := newBroker(t, small)
	b.Bucket.Hold = matching(core.BucketPut, "/data/")
	b.produce(30)
	fs := b.Disks[0].Dir.FS
	total, free, _ := fs.Space()
	fs.SetCapacity(total - free)
	b.Until("a full disk", b.Owner(b.id).Store.Full)
	b.Bucket.Hold = nil
	if b.wait(time.Second); b.manifest().Next == 0 {
		t.Fatalf("the manifest is %+v", b.manifest())
	}
}

func TestAFewRecordsBecomeAnObjectAfterADay(t *testing.T) {
	b := newBroker(t, small)
	b.produce(2)
	b.wait(23 * time.Hour)
	if keys := b.dataKeys(); len(keys) > 0 {
		t.Fatalf("two records were uploaded early: %v", keys)
	}
	b.wait(2 * time.Hour)
	if m := b.manifest(); m.Next != 2 {
		t.Fatalf("expected both records in an object, but the manifest is %+v", m)
	}
}

func TestAFrameLargerThanAnObjectAndTheArenaIsUploaded(t *testing.T) {
	b := newBroker(t, func(o *port.RemoteOptions) { small(o); o.MemoryBytes = 64 << 10 })
	b.produce(1)
	shardtest.ProduceN(b.Node, b.id, 2, 1, 200<<10)
	b.produce(1)
	b.flush()
	b.wantProtected()
}

func TestADownBucketCostsBoundedMemoryAndFewRequests(t *testing.T) {
	const memory = 96 << 10
	b := newBroker(t, func(o *port.RemoteOptions) { small(o); o.MemoryBytes = 2 * memory })
	b.fail = failing(func(*core.BucketOp) bool { return true })
	b.produce(200)
	before := len(b.requests)
	for range 300 {
		b.wait(2 * time.Second)
	}
	s := b.status()
	if used := b.slabBytes(); used == 0 || used > memory || s.LastErr != mem.ErrTimeout ||
		s.UnprotectedNanos < int64(10*time.Minute) || s.PendingBytes < 200*900 {
		t.Errorf("%d bytes of slabs are in use, and the status is %+v", used, s)
	}
	if retries := len(b.requests) - before; retries > 8*50 {
		t.Errorf("the broker made %d requests in ten minutes", retries)
	}
	b.fail = nil
	b.wait(pointInterval + time.Minute)
	b.wantProtected()
	if err := b.status().LastErr; err != nil {
		t.Errorf("the status still reports %v", err)
	}
}

func TestBucketThatRejectsRequestsIsRetried(t *testing.T) {
	b := newBroker(t, small)
	b.Bucket.Full = true
	b.produce(30)
	b.flush()
	b.Bucket.Full = false
	b.wait(time.Second)
	b.wantProtected()
}

func TestSlabsOutliveADeletedPartitionUntilTheDriverIsDone(t *testing.T) {
	b := newBroker(t, small)
	held := 0
	b.fail = failing(matching(core.BucketPut, "/data/"))
	b.produce(20) // these wait for their retries
	b.Bucket.Hold = matching(core.BucketPut, "/data/")
	b.produce(20)
	b.Bucket.Full = true
	b.produce(20) // these are queued
	b.Drop(b.id)
	b.RunUntilIdle()
	for _, r := range b.Bucket.Pending {
		if held += len(r.Data) * (8 << 10); !slices.Equal(slices.Concat(r.Data...), b.written[r.Key]) {
			t.Fatalf("the memory of %s was released while the driver had it", r.Key)
		}
	}
	if held == 0 || b.slabBytes() != held {
		t.Errorf("%d bytes of slabs are in use, and the driver has %d", b.slabBytes(), held)
	}
	requests := len(b.requests)
	b.Bucket.Hold, b.Bucket.Full = nil, false
	b.wait(time.Minute)
	if b.slabBytes() != 0 || len(b.requests) > requests {
		t.Errorf("%d bytes of slabs have leaked, and these requests were made: %v", b.slabBytes(),
			b.requests[requests:])
	}
}

func TestAGibibyteTakesAtMost75Requests(t *testing.T) {
	const mebibytes = 128
	b := newBroker(t, func(*port.RemoteOptions) {})
	b.corrupted, b.Bucket.Started = true, nil // the checks would copy every object
	before := b.Bucket.Requests
	shardtest.ProduceN(b.Node, b.id, mebibytes*4, 1, 256<<10)
	requests := 0
	for kind, n := range b.Bucket.Requests {
		requests += n - before[kind]
	}
	if uploaded := b.manifest().Bytes(0); int64(requests)<<30 > 75*uploaded || uploaded < (mebibytes-17)<<20 {
		t.Errorf("%d requests have uploaded %d bytes", requests, uploaded)
	}
}

func TestManyPartitionsShareLittleMemory(t *testing.T) {
	const partitions = 300
	b := newBroker(t, func(o *port.RemoteOptions) { small(o); o.MemoryBytes = 48 << 10 })
	topic := b.Create("many", partitions, "remote.storage.enable", "true")
	b.Bucket.Hold = matching(core.BucketPut, "/data/")
	b.produce(400) // a backlog that must not keep the others waiting
	for _, p := range topic.Partitions {
		shardtest.ProduceN(b.Node, p.ID, 1, 4, 900)
	}
	b.wait(pointInterval)
	mine, others := 0, 0
	b.Bucket.Hold = func(op *core.BucketOp) bool {
		if matching(core.BucketPut, "/data/")(op) && others < partitions {
			if b.owns(op.Key) {
				mine++
			} else {
				others++
			}
		}
		return false
	}
	b.wait(time.Second)
	if others != partitions || mine > 10 {
		t.Errorf("one partition uploaded %d objects while the others uploaded %d", mine, others)
	}
	for _, p := range topic.Partitions {
		if s := b.Owner(p.ID).Parts(p.ID).Remote.Status(); s.UnprotectedNanos != 0 {
			t.Fatalf("partition ID %d has the status %+v", p.ID, s)
		}
	}
	if timers := b.Timers(); timers > 3 {
		t.Errorf("idle partitions use %d timers of the shard", timers)
	}
}

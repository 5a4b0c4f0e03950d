package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// Each quiet partition has an open tail, a partly filled append buffer. These buffers cannot be
// evicted, and they are older than a busy partition's data. The cache stays within its budget no
// matter how many quiet partitions there are.
func TestEvictionSkipsTailsOfQuietPartitions(t *testing.T) {
	const quiet, budget = 3 * evictScanMax, 16 << 20
	r := newFixture(t, func(o *storeFixtureOptions) { o.store.CacheBytes = budget })
	ids := make([]core.PartitionID, quiet+1)
	for i := range ids {
		ids[i] = core.PartitionID(i + 1)
	}
	owners := r.serve(ids...)
	for _, o := range owners[1:] {
		if err := o.tryAppend(1, 100, core.DurabilitySync); err != nil {
			t.Fatal(err)
		}
	}
	r.settle()
	for i := range 4 * budget / (256 << 10) {
		if err := owners[0].tryAppend(1, 250<<10, core.DurabilitySync); err != nil {
			t.Fatalf("batch %d: %v", i, err)
		}
		r.settle()
	}
	if bytes := r.store.Stats().CacheBytes; bytes > budget+budget/4 {
		t.Errorf("%d bytes in the cache, its budget is %d", bytes, budget)
	}
}

// The cache uses little of its budget while there are no readers, and all of it after the first
// read.
func TestCacheGrowsForReaders(t *testing.T) {
	long(t)
	const budget, batch = 4 * idleCacheBytes, 250 << 10
	r := newFixture(t, func(o *storeFixtureOptions) { o.store.CacheBytes = budget })
	o := r.serve(1)[0]
	fill := func() int64 {
		for range 2 * idleCacheBytes / batch {
			if err := o.tryAppend(1, batch, core.DurabilitySync); err != nil {
				t.Fatal(err)
			}
			r.settle()
		}
		return r.store.Stats().CacheBytes
	}
	if bytes := fill(); bytes > idleCacheBytes+idleCacheBytes/4 {
		t.Errorf("the cache keeps %d bytes without readers, want at most about %d", bytes, idleCacheBytes)
	}
	newest := Read{Log: o.log, Offset: o.log.EndOffset() - 1, Limit: o.log.EndOffset(), BytesMax: 1}
	if !r.store.Read(&newest) || newest.Err != nil || r.store.Stats().ReadsCached != 1 {
		t.Fatalf("the newest record does not come from the cache: %v", newest.Err)
	}
	for _, slab := range newest.Slabs {
		slab.Release()
	}
	if bytes := fill(); bytes < 2*idleCacheBytes {
		t.Errorf("%d bytes are kept for a reader, of %d", bytes, budget)
	}
}

// Batches that are waiting for a segment write do not prevent the eviction of other logs' batches.
func TestPendingWritesDoNotBlockCacheEviction(t *testing.T) {
	long(t)
	const batch = 250 << 10
	r := newFixture(t, nil)
	owners := r.serve(1, 2)
	for _, o := range owners {
		o.append(1, 10)
	}
	r.settle()
	r.fs.Inject(&mem.Fault{Kind: core.DiskCreate, Path: segmentPath(1, 0, 1),
		Action: mem.FaultDelay, Delay: 20_000, Count: -1})
	waits := owners[0]
	for range 2 * idleCacheScanMax {
		waits.append(1, 70<<10)
		r.until("the journal", func() bool {
			return waits.log.DurableOffset() == waits.log.EndOffset()
		})
	}
	for range 2 * idleCacheBytes / batch {
		owners[1].append(1, batch)
		r.until("the ack", func() bool {
			r.clock.advance(1e6) // the disk scheduler waits a while for the creation that hangs
			return owners[1].log.DurableOffset() == owners[1].log.EndOffset()
		})
	}
	if len(waits.log.segments) > 0 {
		t.Fatal("the segment has been made")
	}
	if bytes := r.store.Stats().CacheBytes; bytes > idleCacheBytes+idleCacheBytes/2 {
		t.Errorf("the cache keeps %d bytes without readers, want at most about %d", bytes, idleCacheBytes)
	}
	r.settle()
	for _, o := range owners {
		o.check(0)
	}
}

// Open tails count against the cache budget. When many quiet partitions exceed it, some tails are
// flushed long before the partitions become idle, and the accounting matches the memory in use.
func TestCacheBoundsOpenTails(t *testing.T) {
	const partitions, budget = 600, 1 << 20
	slabs := &heldSlabs{}
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.store.CacheBytes = budget
		o.slabs = slabs
		o.dataDir.JournalFileBytes, o.dataDir.JournalBytes = 8<<20, 32<<20
	})
	r.store.Start()
	rejected := 0
	for id := core.PartitionID(16); id < 16+partitions; id++ {
		o := r.create(id)
		for o.tryAppend(1, 100, core.DurabilitySync) != nil {
			rejected++
			r.settle()
		}
		r.turn()
	}
	r.settle()
	for range 100 {
		r.tick(1e6) // far from idle
	}
	if got := r.store.Stats().CacheBytes; got > budget {
		t.Errorf("%d bytes are counted, the budget is %d", got, budget)
	}
	// The journal's write buffers don't count against the cache budget, so subtract them.
	if held := slabs.bytes - slabs.journal(r); held > budget+budget/4 {
		t.Errorf("%d bytes are held, the budget is %d", held, budget)
	}
	if slabs.most > 4*budget+slabs.journal(r) {
		t.Errorf("%d bytes were held at most", slabs.most)
	}
	for _, o := range r.owners {
		if o.log.DurableOffset() != 1 {
			t.Fatalf("partition %d: durable up to %d", o.id, o.log.DurableOffset())
		}
		o.check(0)
	}
	t.Logf("%d appends were refused, %d bytes at most", rejected, slabs.most)
}

// heldSlabs counts the bytes of the slabs in use.
type heldSlabs struct{ bytes, most int64 }

func (h *heldSlabs) Get(n int) *core.Slab {
	slab := core.HeapSlabs{}.Get(n)
	h.bytes += int64(len(slab.Bytes))
	h.most = max(h.most, h.bytes)
	return core.NewSlab(slab.Bytes, h).Issue()
}

func (h *heldSlabs) Put(s *core.Slab) { h.bytes -= int64(len(s.Bytes)) }

func (h *heldSlabs) journal(r *fixture) (bytes int64) {
	for _, g := range r.store.journal.spareGroups {
		if g.slab != nil {
			bytes += int64(len(g.slab.Bytes))
		}
	}
	return bytes
}

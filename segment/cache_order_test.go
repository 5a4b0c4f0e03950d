package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/arena"
	"github.com/pulsemq/pulsemq/segment/format"
)

// follow appends a batch as if it had come from a leader, and commits it.
func (r *fixtureReplica) follow(batch proto.Batch) {
	r.t.Helper()
	batch.SetBaseOffset(int64(r.log.EndOffset()))
	h := format.FrameHeader{Kind: format.FrameData, PayloadCRC: proto.CRC(batch),
		Partition: r.log.id.Partition, Index: r.log.LastIndex() + 1, Term: 1,
		BaseOffset: r.log.EndOffset(), Span: 1, Bytes: uint32(len(batch))}
	if err := r.store.AppendReplicated(r.log, &h, batch); err != nil {
		r.t.Fatal(err)
	}
	r.settle()
	r.commitAll()
}

// readsFromMemory reads an offset as a consumer, and reports whether the cache had it.
func (r *fixture) readsFromMemory(l *Log, offset core.Offset) bool {
	if _, cached := l.cached(offset); !cached {
		return false
	}
	read := Read{Log: l, Offset: offset, Limit: l.EndOffset(), BytesMax: 1}
	if !r.store.Read(&read) || read.Err != nil {
		r.t.Fatalf("offset %d is cached, but was not read at once: %v", offset, read.Err)
	}
	for _, slab := range read.Slabs {
		slab.Release()
	}
	return true
}

// This is a scale model of a node with a memory.limit of 64 GiB that leads 880 MB/s in batches of
// 26 KB, and follows twice as much.
func TestLaggingConsumerReadsFromMemory(t *testing.T) {
	const scale, batchBytes = 400, 26_000
	const perSecond = 880_000_000 / scale / batchBytes
	for _, c := range []struct {
		tailCache  core.Size
		lagSeconds int
	}{{4 * core.GiB, 3}, {10 * core.GiB, 9}, {64 * core.GiB / 3, 20}} {
		var config core.Config
		config.Cluster.Listen = "127.0.0.1:9091"
		config.Memory.Limit, config.Storage.TailCache = 64*core.GiB, c.tailCache
		plan := core.PlanMemory(&config)
		slabs, err := arena.NewLocal(plan.Local / scale)
		if err != nil {
			t.Fatal(err)
		}
		r := newReplica(t, func(o *storeFixtureOptions) {
			o.slabs = slabs
			o.store.CacheBytes, o.store.HistoryBytes = plan.Cache/scale, plan.History/scale
			o.store.FlushBytes = 128 << 10
		})
		r.promise(1)
		leader, batch := r.filler, valueBatch(make([]byte, batchBytes))
		lag := c.lagSeconds * perSecond
		for n := range lag * 3 / 2 {
			if err := leader.tryAppendBatch(batch, 1, core.DurabilitySync); err != nil {
				t.Fatal(err)
			}
			leader.history = nil
			r.follow(batch)
			r.follow(batch)
			r.pass(1_000_000_000 / perSecond)
			if !r.readsFromMemory(leader.log, core.Offset(max(0, n-lag))) {
				t.Fatalf("a cache of %v misses a consumer that is %d s behind, after %d s",
					c.tailCache, c.lagSeconds, n/perSecond)
			}
			if slabs.Scarce() {
				t.Fatalf("a cache of %v leaves too little memory for appends", c.tailCache)
			}
		}
		if _, cached := r.log.cached(r.log.EndOffset() - 8); !cached {
			t.Errorf("a cache of %v lacks the follower's newest entries", c.tailCache)
		}
		if bytes := r.store.Stats().CacheBytes; bytes > int64(c.tailCache)/scale+tailBytesMax {
			t.Errorf("a cache of %d bytes holds %d", c.tailCache/scale, bytes)
		}
		if err := slabs.Abandon(); err != nil {
			t.Error(err)
		}
	}
}

// originSlabs marks its slabs as a reactor's.
type originSlabs struct {
	core.HeapSlabs
	origin uint8
}

func (s *originSlabs) Get(n int) *core.Slab {
	slab := s.HeapSlabs.Get(n)
	slab.Origin = s.origin
	return slab
}

func TestEvictBatchesFreesOnlyOneReactorsSlabs(t *testing.T) {
	const batches, slabBytes = 8, 128 << 10
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.store.CacheBytes, o.store.HistoryBytes = 4*slabBytes, 64*slabBytes
		o.log.Durability = core.DurabilityNone
	})
	owners := r.serve(1, 2)
	for i, o := range owners {
		r.options.slabs = &originSlabs{origin: uint8(i + 1)}
		for range batches {
			o.append(1, 100<<10)
			r.settle()
		}
	}
	want := func(first, second int) {
		t.Helper()
		var got [2]int
		for i, o := range owners {
			for offset := range core.Offset(batches) {
				if _, cached := o.log.cached(offset); cached {
					got[i]++
				}
			}
		}
		if got != [2]int{first, second} {
			t.Fatalf("the logs cache %d batches, want %d and %d", got, first, second)
		}
	}
	want(batches, batches)
	r.store.EvictBatches(2, 2*slabBytes)
	want(batches, batches-2)
	for range 2 { // the first call has the newest batches flushed
		r.store.EvictBatches(2, batches*slabBytes)
		r.settle()
	}
	want(batches, 0)
	r.store.tails.evict(evictBatchBytes)
	want(0, 0)
	for _, o := range owners {
		o.check(0)
	}
}

// While the disk is stalled, history neither raises the limit on unwritten data nor is evicted.
func TestHistoryHoldsNoUnwrittenData(t *testing.T) {
	const budget = 1 << 20
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.store.CacheBytes, o.store.HistoryBytes = budget, 64*budget
		o.log.Durability = core.DurabilityNone
	})
	o := r.serve(1)[0]
	for range 32 {
		o.append(1, 100<<10)
		r.settle()
	}
	accepted := 0
	for o.tryAppend(1, 100<<10, core.DurabilityNone) == nil {
		accepted += 100 << 10
	}
	if accepted > 2*budget || !r.readsFromMemory(o.log, 0) {
		t.Errorf("%d bytes were accepted, want at most %d and the oldest batch still cached", accepted, 2*budget)
	}
}

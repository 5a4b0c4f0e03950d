package segment

import (
	"bytes"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/arena"
)

// This is a scale model of a node with a memory.limit of 64 GiB that leads 880 MB/s in batches of 265 KB, and
// follows twice as much. Each batch fills half of its slab.
func TestLaggingConsumerOfLargeBatchesReadsFromMemory(t *testing.T) {
	scale := int64(100)
	if testing.Short() {
		scale = 200
	}
	const batchBytes = 265_000
	interval := 1e9 * scale * batchBytes / 880e6
	for _, c := range []struct {
		tailCache  core.Size
		reactors   int64 // only one of them receives batches
		lagSeconds int64
	}{{10 * core.GiB, 1, 8}, {10 * core.GiB, 9, 7}, {64 * core.GiB / 3, 1, 20}} {
		var config core.Config
		config.Cluster.Listen = "127.0.0.1:9091"
		config.Memory.Limit, config.Storage.TailCache = 64*core.GiB, c.tailCache
		plan := core.PlanMemory(&config)
		local, err := arena.NewLocal(plan.Local / scale)
		if err != nil {
			t.Fatal(err)
		}
		ingest, err := arena.New(plan.Ingest / scale / c.reactors)
		if err != nil {
			t.Fatal(err)
		}
		r := newReplica(t, func(o *storeFixtureOptions) {
			o.slabs = local
			o.store.CacheBytes, o.store.HistoryBytes = plan.Cache/scale, plan.History/scale
		})
		r.promise(1)
		share := ingest.Divide(1, 0, 1)[0]
		r.options.slabs = share
		leader, batch, lag := r.filler, valueBatch(make([]byte, batchBytes)), c.lagSeconds*1e9/interval
		for n := range lag * 5 / 4 {
			if err := leader.tryAppendBatch(batch, 1, core.DurabilitySync); err != nil {
				t.Fatal(err)
			}
			leader.history = nil
			r.store.EvictBatches(1, share.Excess())
			r.follow(batch)
			r.follow(batch)
			r.pass(interval)
			if !r.readsFromMemory(leader.log, core.Offset(max(0, n-lag))) || local.Scarce() {
				t.Errorf("%+v: after %d ms, the batch is not cached or memory is scarce (%v)", c, n*interval/1e6, local.Scarce())
				break
			}
		}
		_, _ = local.Abandon(), ingest.Abandon()
	}
}

func TestPackedBatchesStayValidForReadersAndAreFreed(t *testing.T) {
	const batches = 40
	local, err := arena.NewLocal(64 << 20)
	if err != nil {
		t.Fatal(err)
	}
	local.Poison()
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.slabs, o.store.CacheBytes, o.store.HistoryBytes = local, 1<<20, 32<<20
	})
	o := r.serve(1)[0]
	r.options.slabs = &originSlabs{origin: 1}
	for range batches {
		o.append(1, 300<<10)
		r.settle()
		r.readsFromMemory(o.log, 0)
	}
	o.check(0)
	read := Read{Log: o.log, Limit: o.log.EndOffset(), BytesMax: 1}
	if !r.store.Read(&read) || read.Slabs[0].Origin != 0 {
		t.Fatal("the oldest batch is not in the shard's own memory")
	}
	want, before := bytes.Clone(read.Slices[0]), local.Gauges().InUseBytes
	r.store.tails.evict(evictBatchBytes)
	if !bytes.Equal(read.Slices[0], want) {
		t.Error("a batch changed while it was being read")
	}
	read.Slabs[0].Release()
	if freed := before - local.Gauges().InUseBytes; freed/core.SlabClassBytesMax != 7 {
		t.Errorf("%d bytes were freed, want 7 blocks", freed)
	}
	_ = local.Abandon()
}

package shard_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestProduceTurnAllocatesNothing(t *testing.T) {
	for _, level := range []string{"sync", "batch", "none"} {
		n := shardtest.NewNullDisk(t, "durability", level)
		for range 3000 { // warm up the pools and the tail cache
			n.Produce()
			n.Turns(2)
		}
		before := n.Outs[0].Count
		allocations := testing.AllocsPerRun(500, func() {
			for range 8 {
				n.Produce()
			}
			n.Turns(2)
		})
		n.Turns(5)
		if got := n.Outs[0].Count - before; got != 8*501 {
			t.Errorf("%s: %d answers", level, got)
		}
		if allocations >= 1 {
			t.Errorf("%s: %v allocations per turn of 8 produces", level, allocations)
		}
	}
}

// oneWorker holds one job until the test runs it.
type oneWorker struct {
	job core.Job
	ran int
}

func (w *oneWorker) Submit(job core.Job) bool {
	if w.job != nil {
		return false
	}
	w.job = job
	return true
}

func (w *oneWorker) run() {
	for w.job != nil {
		job := w.job
		w.job, w.ran = nil, w.ran+1
		job.Run()
		job.Done()
	}
}

func TestAValidatedProduceAllocatesNothing(t *testing.T) {
	n, worker := shardtest.NewNullDisk(t, "compression.validate", "true"), &oneWorker{}
	n.Machines[0].Ports.Workers = worker
	n.SetBatch(shardtest.BatchSpec{Records: 4, Value: 200, Codec: proto.CodecSnappy, Producer: -1})
	produce := func() {
		n.Produce()
		n.Produce()
		worker.run()
		n.Turns(4)
	}
	for range 3000 { // warm up the pools and the tail cache
		produce()
	}
	responses, checks := n.Outs[0].Count, worker.ran
	if allocations := testing.AllocsPerRun(500, produce); allocations >= 1 {
		t.Errorf("%v allocations per turn of 2 produces", allocations)
	}
	if responses, checks = n.Outs[0].Count-responses, worker.ran-checks; responses != 2*501 || checks < responses {
		t.Errorf("got %d responses and %d checks, want %d of each", responses, checks, 2*501)
	}
}

// A large batch bypasses the journal and is written directly to its segment.
func TestLargeBatchTurnAllocatesNothing(t *testing.T) {
	for _, level := range []string{"sync", "batch", "none"} {
		n := shardtest.NewNullDisk(t, "durability", level)
		n.SetBatch(shardtest.BatchSpec{Records: 100, Value: 1000, Producer: -1})
		if len(n.Batch) < core.DirectWriteBytesMin {
			t.Fatalf("a batch of %d bytes is none of the large ones", len(n.Batch))
		}
		for range 500 { // the cache is full, and reuses its memory
			n.Produce()
			n.Turns(4)
		}
		before := n.Outs[0].Count
		allocations := testing.AllocsPerRun(500, func() {
			n.Produce()
			n.Turns(4)
		})
		if got := n.Outs[0].Count - before; got != 501 {
			t.Errorf("%s: %d answers", level, got)
		}
		if allocations >= 1 {
			t.Errorf("%s: %v allocations per turn of a large batch", level, allocations)
		}
	}
}

func TestFetchTurnAllocatesNothing(t *testing.T) {
	n := shardtest.NewNullDisk(t)
	for range 100 {
		n.Produce()
		n.Turns(3)
	}
	out := n.Outs[0]
	out.Batches = true
	m := n.Machines[0]
	fetch := func() {
		f := mail.Request{Kind: mail.RequestFetch, Partition: n.ID, LeaderEpoch: -1, LastEpoch: -1,
			Offset: 100, BytesMax: 8 << 10, Received: n.Clock.Monotonic()}
		wait := mail.Request{Kind: mail.RequestFetch, Partition: n.ID, LeaderEpoch: -1,
			LastEpoch: -1,
			Offset:    m.Partitions()[n.ID].HighWatermark(), BytesMin: 1, Wait: 1e9,
			Received: n.Clock.Monotonic()}
		m.Receive(&f)
		m.Receive(&wait)
		n.Turns(1)
		n.Produce() // wakes the waiter
		n.Turns(3)
		for i, batches := range out.Out {
			m.Receive(&mail.Request{Kind: mail.RequestReturn, Batches: batches})
			out.Out[i] = nil
		}
		out.Out = out.Out[:0]
	}
	for range 3000 {
		fetch()
	}
	before := out.Count
	allocations := testing.AllocsPerRun(500, fetch)
	if got := out.Count - before; got != 3*501 {
		t.Errorf("%d answers", got)
	}
	if allocations >= 1 {
		t.Errorf("%v allocations per turn of 2 fetches and a produce", allocations)
	}
}

func BenchmarkProduceTurn(b *testing.B) {
	n := shardtest.NewNullDisk(b)
	for b.Loop() {
		for range 64 {
			n.Produce()
		}
		n.Turns(3)
	}
	b.ReportMetric(float64(b.N)*64/b.Elapsed().Seconds(), "batches/s")
}

func BenchmarkFetchTurn(b *testing.B) {
	n := shardtest.NewNullDisk(b)
	for range 100 {
		n.Produce()
		n.Turns(3)
	}
	m, out := n.Machines[0], n.Outs[0]
	out.Batches = true
	for b.Loop() {
		for range 16 {
			m.Receive(&mail.Request{Kind: mail.RequestFetch, Partition: n.ID, LeaderEpoch: -1,
				LastEpoch: -1, Offset: 100, BytesMax: 64 << 10, Received: n.Clock.Monotonic()})
		}
		n.Turns(2)
		for i, batches := range out.Out {
			m.Receive(&mail.Request{Kind: mail.RequestReturn, Batches: batches})
			out.Out[i] = nil
		}
		out.Out = out.Out[:0]
	}
	b.ReportMetric(float64(b.N)*16/b.Elapsed().Seconds(), "fetches/s")
}

func TestDelayedBatchesAllocateNothing(t *testing.T) {
	n := shardtest.NewNullDisk(t, "producer.overload", "delay")
	m := n.Machines[0]
	m.Options.PartitionBytes = 2 // one batch at a time
	round := func() {
		n.Produce()
		n.Produce()
		n.Turns(6)
	}
	for range 3000 {
		round()
	}
	if allocations := testing.AllocsPerRun(500, round); allocations >= 1 ||
		m.Counts().Delayed < 3500 {
		t.Errorf("%v allocations for each of %d delayed batches", allocations, m.Counts().Delayed)
	}
}

package shard_test

import (
	"encoding/binary"
	"runtime"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// These benchmarks measure the work and memory that derived state adds to a produce.

func BenchmarkIdempotentProduceTurn(b *testing.B) {
	for _, level := range []string{"sync", "none"} {
		b.Run(level, func(b *testing.B) {
			n := shardtest.NewNullDisk(b, "durability", level)
			for sequence := int32(0); b.Loop(); sequence = proto.SequenceAdd(sequence, 4) {
				for producer := range int64(64) {
					proto.Batch(n.Batch).SetProducer(producer, 0, sequence)
					n.Produce()
				}
				n.Turns(3)
			}
			if got := n.Machines[0].Stats.MessagesIn; got != int64(b.N)*64*4 {
				b.Fatalf("%d messages were stored in %d turns", got, b.N)
			}
		})
	}
}

func BenchmarkMessageIDs(b *testing.B) {
	const ids = 200_000
	for b.Loop() {
		b.StopTimer()
		n := shardtest.NewNullDisk(b, "dedup.window.ms", "3600000")
		batches := make([]proto.Batch, ids/10)
		for i := range batches {
			var builder proto.BatchBuilder
			builder.UseAttributes()
			for j := range 10 {
				a := proto.Attributes{ID: binary.BigEndian.AppendUint64(nil, uint64(10*i+j))}
				_ = builder.Append(&proto.Record{Headers: a.AppendHeaders(nil, nil)})
			}
			batches[i], _ = builder.Build()
		}
		before := heapBytes()
		b.StartTimer()
		for i, batch := range batches {
			n.Batch = batch
			if n.Produce(); i%16 == 15 {
				n.Turns(3)
			}
		}
		b.StopTimer()
		b.ReportMetric((heapBytes()-before)/ids, "heap-B/id")
		if got := n.Machines[0].Snapshot().Partitions[0].IDs; got != 10*len(batches) {
			b.Fatalf("%d IDs are tracked, want %d", got, ids)
		}
		runtime.KeepAlive(batches)
		b.StartTimer()
	}
}

func BenchmarkManyPartitions(b *testing.B) {
	const partitions = 10_000
	for b.Loop() {
		n := shardtest.NewNullDisk(b)
		before := heapBytes()
		n.Ask(mail.Request{Kind: mail.RequestAdmin,
			Body: &proto.CreateTopicRequest{Name: "many", Partitions: partitions}})
		topic := n.View.TopicByName("many")
		b.ReportMetric((heapBytes()-before)/partitions, "heap-B/idle")
		for _, p := range topic.Partitions {
			n.ID = p.ID
			for producer := range int64(4) {
				proto.Batch(n.Batch).SetProducer(producer, 0, 0)
				n.Produce()
			}
			n.Turns(3)
		}
		b.ReportMetric((heapBytes()-before)/partitions, "heap-B/written")
		runtime.KeepAlive(n)
	}
}

func BenchmarkStartup(b *testing.B) {
	n := shardtest.New(b, 1)
	for _, p := range n.Create("many", 2000).Partitions {
		for producer := range int64(4) {
			r := n.ProduceRequest(p.ID, shardtest.BatchSpec{Records: 1, Value: 8, Producer: producer})
			n.Send(&r)
		}
		n.RunUntilIdle()
	}
	n.Stop()
	for b.Loop() {
		n.Restart(n.Disks[0].Dir.FS.Kill(1))
	}
}

func heapBytes() float64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc)
}

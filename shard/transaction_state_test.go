package shard_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestFollowerReadsStopOnlyAtUnappliedOrOpenTransactions(t *testing.T) {
	n := shardtest.New(t, 1)
	if !shardtest.Clustered() {
		t.Skip("only a cluster has followers")
	}
	id := n.Create("orders", 1, "durability", "batch", "flush.ms", "60000").Partitions[0].ID
	p := n.NewTransactionalProducer("billing")
	shardtest.ProduceN(n, id, 1, 1, 10)
	follower := n.Owner(id).FollowerReads(id)
	n.Responses()
	expect := func(when string, stable, high core.Offset) {
		t.Helper()
		if follower.StableOffset() != stable || follower.HighWatermark() != high {
			t.Fatalf("%s, the stable offset is %d and the high watermark %d, want %d and %d", when,
				follower.StableOffset(), follower.HighWatermark(), stable, high)
		}
	}
	expect("before the first transaction", 1, 1)
	p.Produce(id, 2)
	expect("during a transaction", 1, 3)
	p.Abort()
	expect("after its abort", 3, 3)
	if !follower.Transactions.Aborted().Hides(p.Producer.ID, 1) {
		t.Error("the follower does not hide the aborted batch")
	}
	shardtest.ProduceN(n, id, 1, 1, 10)
	expect("while a plain batch is not applied", 4, 4)

	// The batch bypasses the leader's state, which would have it fsynced and applied at once.
	parts := n.Owner(id).Parts(id)
	_, err := parts.Append(n.Batch(shardtest.BatchSpec{Records: 1, Value: 10}), port.AppendOptions{Heap: true,
		Append: func(batch proto.Batch, e *segment.Entry) (core.Offset, error) {
			e.Flags, e.Level = format.FrameTransactional, core.DurabilityBatch
			return parts.Replica.Append(batch, e)
		}})
	if n.RunUntilIdle(); err != nil {
		t.Fatal(err)
	}
	expect("while a transactional batch is not applied", 4, 5)
}

func TestAReplicaCountsAMarkerOnlyOnceItIsFsynced(t *testing.T) {
	n := shardtest.New(t, 1)
	if !shardtest.Clustered() {
		t.Skip("only a cluster has a commit index")
	}
	id := n.Create("orders", 1, "durability", "batch").Partitions[0].ID
	shardtest.ProduceN(n, id, 1, 1, 10)
	parts := n.Owner(id).Parts(id)
	index, err := parts.Replica.AppendControl(format.FrameMarker, new(format.Marker).Append(nil),
		core.DurabilityBatch)
	if n.RunUntilIdle(); err != nil || parts.Log.WrittenIndex() != index || parts.Log.DurableIndex() == index {
		t.Fatalf("want a marker that is written but not fsynced: %v", err)
	}
	if parts.Log.CommitIndex() == index {
		t.Fatal("the marker is committed before it is fsynced")
	}
	n.Until("the marker's commit", func() bool { return parts.Log.CommitIndex() == index })
}

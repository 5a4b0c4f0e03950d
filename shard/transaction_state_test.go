package shard_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestFollowerReadsStopAtTheAppliedOffsetAndAtOpenRuns(t *testing.T) {
	n := shardtest.New(t, 1)
	if !shardtest.Clustered() {
		t.Skip("only a cluster has followers")
	}
	id := n.Create("orders", 1, "durability", "batch", "flush.ms", "60000").Partitions[0].ID
	p := n.NewTransactionalProducer("billing")
	shardtest.ProduceN(n, id, 1, 1, 10)
	follower := n.Owner(id).FollowerReads(id)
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
	expect("while a batch is not applied", 3, 4)
}

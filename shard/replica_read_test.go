package shard_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestFollowerReadsUseTheCurrentDurability(t *testing.T) {
	n := shardtest.New(t, 1)
	if !shardtest.Clustered() {
		t.Skip("only a cluster has followers")
	}
	topic := n.Create("orders", 1, "flush.ms", "60000")
	id := topic.Partitions[0].ID
	n.Until("an active leader", n.LeadersActive)
	follower := n.Owner(id).FollowerReads(id)
	lowered := *n.View.TopicByName("orders")
	lowered.Config.Durability = core.DurabilityBatch
	n.Configure(id, &lowered)
	n.RunUntilIdle()
	n.Responses()
	shardtest.ProduceN(n, id, 2, 1, 10)
	if durable := follower.Replica.CommittedOffset(core.DurabilitySync); durable == 2 {
		t.Fatal("both batches were fsynced, so the durability makes no difference")
	}
	if high := follower.HighWatermark(); high != 2 {
		t.Errorf("the high watermark is %d, want 2 without an fsync", high)
	}
}

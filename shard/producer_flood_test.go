package shard_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestARetryIsStoredOnceAfterAFloodOfProducers(t *testing.T) {
	const producers = core.ProducersPerPartitionMax + 500
	n := shardtest.New(t, 2)
	id := n.Create("events", 1).Partitions[0].ID
	firstBatch := func(producer int64) mail.Request {
		return n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Producer: producer})
	}
	for producer := range int64(producers) {
		if n.Send(new(firstBatch(producer))); producer%100 == 99 {
			n.RunUntilIdle()
			n.Responses()
		}
	}
	expectOnce := func(when string) {
		t.Helper()
		n.One(firstBatch(0))
		if end := n.Owner(id).Parts(id).Replica.LogEndOffset(); end != producers {
			t.Fatalf("%s: the log has %d messages, want one from each of the %d producers", when, end, producers)
		}
	}
	expectOnce("at first")
	shardtest.PowerLoss(n)
	expectOnce("after a power loss")
	n.Stop()
	shardtest.PowerLoss(n)
	expectOnce("after a clean restart")
	if n.AllowMoves(); !n.MovePartition(id, 1-n.Owner(id).Options.Shard) {
		t.Fatal("the partition did not move")
	}
	expectOnce("after a move")
}

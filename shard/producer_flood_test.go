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
	want := core.Offset(producers)
	expectOnce := func(when string) {
		t.Helper()
		n.One(firstBatch(0))
		if end := n.Owner(id).Parts(id).Replica.LogEndOffset(); end != want {
			t.Fatalf("%s: the log has %d messages, want %d", when, end, want)
		}
	}
	expectOnce("at first")
	shardtest.PowerLoss(n)
	expectOnce("after a power loss")
	owner := n.Owner(id)
	written := owner.Snapshot().Store.StatesWritten
	shardtest.ProduceN(n, id, 3, 1, 700<<10) // a short log gets no state file, and the restart would replay it
	want += 3
	if n.Stop(); owner.Snapshot().Store.StatesWritten == written {
		t.Fatal("no state file was written")
	}
	shardtest.PowerLoss(n)
	expectOnce("after a clean restart")
	if n.AllowMoves(); !n.MovePartition(id, 1-n.Owner(id).Options.Shard) {
		t.Fatal("the partition did not move")
	}
	expectOnce("after a move")
}

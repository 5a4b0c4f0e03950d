package read_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestRecordsKeepTheirBoundsIfThePartitionRetiresDuringASet(t *testing.T) {
	n := shardtest.New(t, 1)
	partitions := n.Create("t", 2).Partitions
	shardtest.ProduceN(n, partitions[0].ID, 1, 3, 10)
	set := &mail.FetchSet{Parts: make([]mail.FetchPart, 10_000)} // enough for several turns
	for i := range set.Parts {
		set.Parts[i] = mail.FetchPart{Partition: partitions[min(i, 1)].ID, LeaderEpoch: -1, ReadyBytes: 1, BytesMax: 1 << 16}
	}
	n.Send(&mail.Request{Kind: mail.RequestFetchSet, Body: set, BytesMax: 1 << 20})
	n.Turn()
	n.Drop(partitions[0].ID)
	n.RunUntilIdle()
	// Available tells the reactor to read the retired partition again.
	if p := set.Parts[0]; p.Batches == nil || p.Available != 1 || p.HighWatermark != 3 || p.LogStartOffset != 0 {
		t.Fatalf("got %+v, want records, the bounds [0, 3) and 1 available byte", p)
	}
}

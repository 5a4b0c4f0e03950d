package read_test

import (
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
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

// A connection that polls has no watches, so nothing pays for the memory of its last set.
func TestSetWithoutWatchesKeepsNoMemory(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	set := &mail.FetchSet{Parts: slices.Repeat([]mail.FetchPart{{Partition: id, LeaderEpoch: -1, ReadyBytes: 1}}, 1000)}
	r := &mail.Request{Kind: mail.RequestFetchSet, Body: set}
	n.Send(r)
	n.RunUntilIdle()
	got := n.Machines[0].Parts(id).Readers.Machine().SourcesCapacity(r)
	if last := set.Parts[999].Outcome; last != mail.FetchWatched || got != 0 {
		t.Errorf("the last part has outcome %d and %d sources are kept, want a finished set and none", last, got)
	}
}

// The memory that the set would wait for is released only when the response is complete.
func TestASetDoesNotWaitForMemoryThatItsResponseHolds(t *testing.T) {
	n := shardtest.New(t, 1, func(o *port.Options) { o.MemoryBytes = 16 << 20 })
	id := n.Create("t", 1).Partitions[0].ID
	shardtest.ProduceN(n, id, 4, 1, 900<<10)
	for offset := range core.Offset(4) {
		set := &mail.FetchSet{Holding: offset > 0,
			Parts: []mail.FetchPart{{Partition: id, Offset: offset, LeaderEpoch: -1, ReadyBytes: 1, BytesMax: 1 << 20}}}
		n.Send(&mail.Request{Kind: mail.RequestFetchSet, Body: set, BytesMax: 1 << 20})
		n.RunUntilIdle()
		if !slices.ContainsFunc(n.Responses(), func(a mail.Response) bool { return a.Kind == mail.ResponseFetchSet }) {
			t.Fatalf("round %d got no response", offset)
		}
		if set.Parts[0].Batches == nil {
			return
		}
	}
	t.Fatal("the connection's memory did not run out")
}

package intent_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/producer"
	"github.com/pulsemq/pulsemq/shard/transaction/intent"
)

// A compacted segment keeps only its last commit marker, so its replay can open any number of runs.
func TestReplayOpensMoreRunsThanTheProducerTableHolds(t *testing.T) {
	var producers producer.Table
	intents := new(intent.Shard).New(&port.Partition{Shard: new(port.Shard)}, &producers, new(recorder))
	marker := func(stable core.Offset) {
		if err := intents.Replay(&format.FrameHeader{}, (&format.Marker{Stable: stable}).Append(nil)); err != nil {
			t.Fatal(err)
		}
	}
	marker(0)
	const runs = core.ProducersPerPartitionMax + 2
	for i := range int64(runs) {
		batch := proto.Batch(proto.AppendEmptyBatch(nil, i, i+1, 2))
		batch.SetProducer(int64(core.TransactionalProducer(0, i)), 0, 0)
		producers.Append(port.HeaderOf(batch), core.Offset(i), 0)
		intents.ReplayBatches(&format.FrameHeader{Index: core.Index(i + 2)}, batch)
	}
	marker(runs)
	if open, _ := intents.OpenIntents(); open != 0 || producers.Len() != core.ProducersPerPartitionMax {
		t.Fatalf("got %d open runs and %d producers, want none and a full table", open, producers.Len())
	}
}

package transactions

import (
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// With the fault "delete", transactions also write to scratch topics, which an operator deletes. Such a
// transaction must still end, and must be atomic in its other partitions. Its commit may be rejected.

func (r *Run) createScratchTopics() {
	for i := 0; i < 2 && r.faults.Has("delete"); i++ {
		t := r.NewReplicatedTopic()
		t.Resize(1)
		t.Deletable, t.Partitions[0].Inspect, t.Partitions[0].Skippable = true, func(proto.Batch) {}, math.MaxInt64
		r.scratch = append(r.scratch, &output{History: t.Partitions[0], run: r})
		r.Create(t, func() {})
	}
}

// chooseScratch chooses the scratch topic of the next transaction, if any.
func (i *instance) chooseScratch() {
	if i.scratch = nil; len(i.Run.scratch) > 0 && i.FaultsOn {
		if o := world.Pick(i.World, i.Run.scratch...); !o.Topic.Deleted {
			i.scratch = o
		}
	}
}

// writeScratch prepares the request that writes to the transaction's scratch topic.
func (i *instance) writeScratch(t *transaction, prepare batchSender) *exchange {
	o, sent := i.scratch, slices.Clone(t.batches[0].batch)
	sent.SetProducer(int64(i.producer.ID), i.producer.Epoch, i.scratchSequences[o])
	return prepare(&resultBatch{output: o}, sent, func(int64) {
		i.scratchSequences[o] += sent.Count()
		t.scratch = o
	}, func() verdict { return rejected })
}

package queue_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// A job that is replayed from the dead-letter topic must not be dropped as a duplicate, although
// every record here has the same deduplication ID.
func TestAReplayedJobGoesOnlyToItsGroup(t *testing.T) {
	for _, order := range []string{"order=none", "order=key"} {
		n, id := shardtest.NewQueue(t, 0, "dedup.window.ms", "2m")
		alter(n, order)
		var b proto.BatchBuilder
		b.UseAttributes()
		for _, group := range []string{"", "other", "g", "other", ""} {
			headers := []proto.Header{{Key: []byte(proto.HeaderID), Value: []byte("invoice-17")},
				{Key: []byte(proto.HeaderGroup), Value: []byte(group)}}
			if err := b.Append(&proto.Record{Headers: headers}); err != nil {
				t.Fatal(err)
			}
		}
		batch, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		n.One(n.ProduceBatch(id, batch))
		w := n.Worker(id, 1)
		w.Lease(0)
		queuetest.WantOffsets(t, order, w.Credit(10), 0, 2)
		w.Ack(1, 0, 1)
		w.Ack(1, 2, 3)
		w.WantState(5, 5, 0, 0, 0, 0)
	}
}

package shard_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// When a topic is deleted and recreated, a Kafka producer continues its sequence numbers, so its
// first batch may have any sequence. A lower sequence after that is an error rather than a
// duplicate, because that batch was never stored.
func TestKafkaProducerStartsAtAnySequence(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	for _, c := range []struct {
		producer int64
		sequence int32
		stored   bool
	}{{1, 7, true}, {1, 6, false}, {1, 8, true}, {2, 50, true}} {
		batch := n.Batch(shardtest.BatchSpec{Records: 1, Value: 10, Producer: -1})
		batch.SetProducer(c.producer, 0, c.sequence)
		r := n.ProduceBatch(id, batch)
		r.AnySequence = true
		if a := n.One(r); (a.Err == nil) != c.stored {
			t.Errorf("%+v: the error is %v", c, a.Err)
		}
	}
}

package queuetest

import (
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// Produce stores a batch with one record for each character of records. A lowercase letter sets the
// record's key, a digit sets its priority, and a dot sets neither. An uppercase letter sets the key
// to the lowercase letter and the priority to 1.
func Produce(n *shardtest.Node, id core.PartitionID, codec proto.Codec, records string) {
	n.T.Helper()
	r := n.ProduceBatch(id, JobBatch(n, codec, records))
	n.Send(&r)
	if responses := n.Worker(id, 1).RunUntilIdle(); len(responses) != 1 || responses[0].Err != nil {
		n.T.Fatalf("%+v", responses)
	}
}

// JobBatch returns the batch that Produce stores.
func JobBatch(n *shardtest.Node, codec proto.Codec, records string) proto.Batch {
	var b proto.BatchBuilder
	if b.Reset(codec); strings.ContainsAny(records, "123AB") {
		b.UseAttributes()
	}
	for _, c := range []byte(records) {
		r := proto.Record{Timestamp: n.Clock.Wall / 1e6, Value: []byte("a value of some length")}
		if c >= 'a' {
			r.Key = []byte{c}
		} else if c >= 'A' {
			r.Key = []byte{c - 'A' + 'a'}
			r.Headers = (&proto.Attributes{Priority: 1}).AppendHeaders(nil, nil)
		} else if c != '.' {
			r.Headers = (&proto.Attributes{Priority: c - '0'}).AppendHeaders(nil, nil)
		}
		if err := b.Append(&r); err != nil {
			n.T.Fatal(err)
		}
	}
	batch, err := b.Build()
	if err != nil {
		n.T.Fatal(err)
	}
	return batch
}

// FillQueue sends jobs of 50 kB until one is rejected, and returns how many were stored.
func FillQueue(n *shardtest.Node, id core.PartitionID) (stored int64) {
	n.T.Helper()
	for ; stored < 100; stored++ {
		err := n.One(n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Value: 50_000, Producer: -1})).Err
		if err != nil && (err.Code != proto.CodeStorageFull || !strings.Contains(err.Text, "the queue is full")) {
			n.T.Fatal(err)
		} else if err != nil {
			break
		}
	}
	return stored
}

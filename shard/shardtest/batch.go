package shardtest

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard"
)

// BatchSpec describes a batch to build.
type BatchSpec struct {
	Records   int
	Value     int // bytes per value
	NoKeys    bool
	Codec     proto.Codec
	Producer  int64
	Epoch     int16
	Sequence  int32
	Timestamp int64 // milliseconds; 0 is now
}

// Batch builds a batch from a spec.
func (n *Node) Batch(s BatchSpec) proto.Batch {
	var b proto.BatchBuilder
	b.Reset(s.Codec)
	if s.Timestamp == 0 {
		s.Timestamp = n.Clock.Wall / int64(time.Millisecond)
	}
	for i := range s.Records {
		r := proto.Record{Timestamp: s.Timestamp, Value: make([]byte, s.Value)}
		if !s.NoKeys {
			r.Key = fmt.Append(nil, "key-", i)
		}
		for j := range r.Value {
			r.Value[j] = byte(i + j)
		}
		must(n.T, b.Append(&r))
	}
	batch, err := b.Build()
	must(n.T, err)
	if s.Producer >= 0 {
		batch.SetProducer(s.Producer, s.Epoch, s.Sequence)
	}
	return batch
}

// ProduceRequest returns a PRODUCE for a batch built from a spec.
func (n *Node) ProduceRequest(id core.PartitionID, s BatchSpec) mail.Request {
	return n.ProduceBatch(id, n.Batch(s))
}

// ProduceBatch returns a PRODUCE for an existing batch.
func (n *Node) ProduceBatch(id core.PartitionID, batch proto.Batch) mail.Request {
	slab := core.HeapSlabs{}.Get(core.BatchRoomBytes + len(batch) + core.DiskAlignment)
	copy(slab.Bytes[core.BatchRoomBytes:], batch)
	return mail.Request{
		Kind: mail.RequestProduce, Acks: uint8(proto.AcksDurable), Partition: id, LeaderEpoch: -1,
		Slab: slab, Start: core.BatchRoomBytes, Bytes: uint32(len(batch)),
		RecordsCRC: batch.RecordsCRC(),
	}
}

// FetchRequest is a FETCH that does not wait.
func (n *Node) FetchRequest(id core.PartitionID, offset core.Offset) mail.Request {
	return mail.Request{Kind: mail.RequestFetch, Partition: id, LeaderEpoch: -1, LastEpoch: -1,
		Offset: offset}
}

// ReturnBatches returns a response's batches, as the reactor does after writing them to the socket.
func (n *Node) ReturnBatches(id core.PartitionID, batches *mail.Batches) {
	n.Owner(id).Receive(&mail.Request{Kind: mail.RequestReturn, Batches: batches})
}

// RecordsIn returns the records in a response's batches, verifying their checksums.
func RecordsIn(t testing.TB, batches *mail.Batches) (records []proto.Record) {
	t.Helper()
	if batches == nil {
		return nil
	}
	for _, slice := range batches.Slices {
		for len(slice) > 0 {
			batch, rest, err := proto.NextBatch(slice)
			must(t, err)
			must(t, batch.ValidateCRC())
			var it proto.RecordIterator
			for _ = it.Reset(batch, 64<<20); it.Next(); {
				r := *it.Record()
				r.Key, r.Value = append([]byte(nil), r.Key...), append([]byte(nil), r.Value...)
				r.Headers = append([]proto.Header(nil), r.Headers...)
				for i, h := range r.Headers {
					r.Headers[i] = proto.Header{Key: bytes.Clone(h.Key),
						Value: bytes.Clone(h.Value)}
				}
				records = append(records, r)
			}
			must(t, it.Err())
			slice = rest
		}
	}
	return records
}

// ReadAll reads a partition from its start, chunk by chunk.
func (n *Node) ReadAll(id core.PartitionID) (records []proto.Record) {
	n.T.Helper()
	f := n.FetchRequest(id, n.Owner(id).Parts(id).Log.StartOffset())
	for got := n.Ask(f); ; got = n.Responses() {
		if len(got) != 1 || got[0].Err != nil {
			n.T.Fatalf("reading partition %d: %+v", id, got)
		}
		records = append(records, RecordsIn(n.T, got[0].Batches)...)
		if got[0].Batches != nil {
			n.ReturnBatches(id, got[0].Batches)
			n.RunUntilIdle()
		}
		if !got[0].More {
			return records
		}
	}
}

// ProduceN stores some batches.
func ProduceN(n *Node, id core.PartitionID, batches, records, value int) {
	n.T.Helper()
	for range batches {
		if a := n.One(n.ProduceRequest(id,
			BatchSpec{Records: records, Value: value, Producer: -1})); a.Err != nil {
			n.T.Fatal(a.Err)
		}
	}
}

// ProduceAttributes sends a batch with one record for each of the attributes, all of one key.
func (n *Node) ProduceAttributes(id core.PartitionID, list ...proto.Attributes) mail.Response {
	var b proto.BatchBuilder
	b.UseAttributes()
	for _, a := range list {
		must(n.T, b.Append(&proto.Record{Key: []byte("key"),
			Headers: a.AppendHeaders(nil, nil)}))
	}
	batch, err := b.Build()
	must(n.T, err)
	return n.One(n.ProduceBatch(id, batch))
}

// Subscription is the ID of the subscription that Subscribe and Lend use.
const Subscription = 77

// Subscribe adds a partition to the subscription.
func (n *Node) Subscribe(id core.PartitionID, offset core.Offset) {
	n.T.Helper()
	a := n.One(mail.Request{Kind: mail.RequestSubscribe, ID: Subscription, Partition: id,
		LeaderEpoch: -1, LastEpoch: -1, Offset: offset})
	if a.Kind != mail.ResponseSubscribe || a.Err != nil {
		n.T.Fatalf("subscribe: %+v", a)
	}
}

// Lend gives the subscription credit on one shard, and returns what was pushed.
func (n *Node) Lend(m *shard.Machine, bytes uint32) []mail.Response {
	m.Receive(&mail.Request{Kind: mail.RequestCredit, ID: Subscription, Bytes: bytes})
	n.RunUntilIdle()
	return n.Responses()
}

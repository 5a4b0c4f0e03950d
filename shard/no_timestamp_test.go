package shard_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// kafkaBatchAt returns a batch as a Kafka client builds it. Its first timestamp is its base timestamp.
func kafkaBatchAt(t *testing.T, codec proto.Codec, value []byte, timestamps ...int64) proto.Batch {
	var builder proto.BatchBuilder
	builder.Reset(codec)
	for _, ms := range timestamps { // the builder rejects -1
		if err := builder.Append(&proto.Record{Timestamp: ms + 1, Value: value}); err != nil {
			t.Fatal(err)
		}
	}
	b, err := builder.Build()
	if err != nil {
		t.Fatal(err)
	}
	const crcAt, attributesAt, baseTimestampAt, maxTimestampAt = 17, 21, 27, 35
	binary.BigEndian.PutUint64(b[baseTimestampAt:], uint64(b.BaseTimestamp()-1))
	binary.BigEndian.PutUint64(b[maxTimestampAt:], uint64(b.MaxTimestamp()-1))
	binary.BigEndian.PutUint32(b[crcAt:], proto.CRC(b[attributesAt:]))
	return b
}

// ReadAll parses the stored batches with the header check that released brokers and SDKs have.
func TestRecordsWithoutATimestampAreStored(t *testing.T) {
	for _, codec := range []proto.Codec{proto.CodecNone, proto.CodecGzip, proto.CodecZstd} {
		n := shardtest.New(t, 1)
		created, appended := n.Create("created", 1).Partitions[0].ID,
			n.Create("appended", 1, "message.timestamp.type", "append").Partitions[0].ID
		at, value := n.Clock.Wall/1e6-10_000, bytes.Repeat([]byte("v"), 500)
		for _, timestamps := range [][]int64{{-1}, {-1, 63, at}, {at + 1, -1}} {
			b := kafkaBatchAt(t, codec, value, timestamps...)
			for _, r := range []mail.Request{n.ProduceBatch(created, b), n.ProduceBatch(appended, b)} {
				r.RepairTime, r.TrustTime = true, true
				if a := n.One(r); a.Err != nil {
					t.Fatalf("%v, timestamps %v: %v", codec, timestamps, a.Err)
				}
			}
		}
		var got []int64
		for _, r := range n.ReadAll(created) {
			if got = append(got, r.Timestamp); !bytes.Equal(r.Value, value) {
				t.Errorf("%v: the value at offset %d has changed", codec, r.Offset)
			}
		}
		if want := []int64{-1, -1, 63, at, at + 1, -1}; fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%v: got the timestamps %v, want %v", codec, got, want)
		}
		if records := n.ReadAll(appended); len(records) != 6 || records[0].Timestamp < at {
			t.Errorf("%v: want 6 records with the broker's time, got %+v", codec, records)
		}
		if a := n.One(mail.Request{Kind: mail.RequestListOffset, Partition: created, LeaderEpoch: -1,
			Lookup: mail.LookupTime}); a.Err != nil || a.Offset != 2 {
			t.Errorf("%v: a lookup from time 0 found offset %d (%v), want the first with a timestamp, 2", codec, a.Offset, a.Err)
		}
	}
}

func TestBatchWithoutATimestampMayGrowWhenItIsCompressedAgain(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	random, grown := rand.New(rand.NewPCG(1, 2)), 0
	const batches = 40
	for range batches {
		value := make([]byte, 300)
		for i := range value {
			value[i] = byte(random.IntN(4))
		}
		b := kafkaBatchAt(t, proto.CodecGzip, value, -1, -1)
		if rebased, _ := b.AppendRebased(nil, 1<<20); len(rebased) > len(b) {
			grown++
		}
		r := n.ProduceBatch(id, b)
		r.RepairTime = true
		if a := n.One(r); a.Err != nil {
			t.Fatal(a.Err)
		}
	}
	if got := len(n.ReadAll(id)); got != 2*batches || grown == 0 {
		t.Errorf("read %d records, and %d batches grew; want %d and some", got, grown, 2*batches)
	}
}

package read_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestListOffsetsAndDescribe(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	shardtest.ProduceN(n, id, 3, 2, 10)
	look := func(kind mail.Lookup) mail.Response {
		return n.One(mail.Request{Kind: mail.RequestListOffset, Partition: id, LeaderEpoch: -1,
			Lookup: kind})
	}
	if a := look(mail.LookupEarliest); a.Offset != 0 || a.LeaderEpoch < 1 {
		t.Errorf("earliest %+v", a)
	}
	if a := look(mail.LookupLatest); a.Offset != 6 || a.Timestamp != -1 {
		t.Errorf("latest %+v", a)
	}
	if a := n.One(mail.Request{Kind: mail.RequestDescribe, Partition: id,
		LeaderEpoch: -1}); a.LogEndOffset != 6 || a.HighWatermark != 6 || a.SizeBytes == 0 {
		t.Errorf("describe %+v", a)
	}
	if a := n.One(mail.Request{Kind: mail.RequestTrim, Partition: id, LeaderEpoch: -1,
		Offset: 7}); a.Err == nil || a.Err.Code != proto.CodeOffsetOutOfRange {
		t.Errorf("trim beyond the end: %+v", a)
	}
	if a := n.One(mail.Request{Kind: mail.RequestTrim, Partition: id, LeaderEpoch: -1,
		Offset: -1}); a.Err != nil || a.LogStartOffset != 6 {
		t.Errorf("trim to the end: %+v", a)
	}
	shardtest.ProduceN(n, id, 1, 1, 1) // the next offset is unchanged
	if a := look(mail.LookupLatest); a.Offset != 7 {
		t.Errorf("latest after an emptied log: %+v", a)
	}
}

// Offsets by time are exact inside batches, compressed ones included.
func TestLookupTimesOut(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "in a cluster, the lookup starts only after the leader is confirmed")
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	shardtest.ProduceN(n, id, 1, 1, 10)
	n.Send(&mail.Request{Kind: mail.RequestListOffset, Partition: id, LeaderEpoch: -1,
		Lookup: mail.LookupTime, Wait: int64(100 * time.Millisecond)})
	n.Clock.Advance(110 * time.Millisecond)
	n.Machines[0].Tick()
	if got := n.Responses(); len(got) != 1 || got[0].Err == nil ||
		got[0].Err.Code != proto.CodeTimedOut {
		t.Fatalf("answers %+v", got)
	}
	n.RunUntilIdle()
	if got := n.Responses(); len(got) != 0 || n.Owner(id).Parts(id).Readers.Lookups() != 0 ||
		n.Timers() != 0 {
		t.Errorf("answers %+v, %d look-ups", got, n.Owner(id).Parts(id).Readers.Lookups())
	}
}

func TestOffsetsByTime(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	base := n.Clock.Wall/int64(time.Millisecond) - 1_000_000
	var b proto.BatchBuilder
	for i, codec := range []proto.Codec{proto.CodecNone, proto.CodecZstd, proto.CodecNone} {
		b.Reset(codec)
		for j := range 10 { // times 0, 10, ... 90, then 100, ...
			if err := b.Append(&proto.Record{Timestamp: base + int64(100*i+10*j),
				Value: make([]byte, 100)}); err != nil {
				t.Fatal(err)
			}
		}
		batch, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		if a := n.One(n.ProduceBatch(id, batch)); a.Err != nil {
			t.Fatal(a.Err)
		}
	}
	look := func(at int64) mail.Response {
		return n.One(mail.Request{Kind: mail.RequestListOffset, Partition: id, LeaderEpoch: -1,
			Lookup: mail.LookupTime, Timestamp: at})
	}
	for _, c := range []struct {
		at, timestamp int64
		offset        core.Offset
	}{{-5, 0, 0}, {0, 0, 0}, {1, 10, 1}, {95, 100, 10}, {155, 160, 16}, {290, 290, 29}} {
		if a := look(base + c.at); a.Err != nil || a.Offset != c.offset ||
			a.Timestamp != base+c.timestamp || a.LeaderEpoch < 1 {
			t.Errorf("time %d: %+v, want offset %d", c.at, a, c.offset)
		}
	}
	if a := look(base + 291); a.Err != nil || a.Offset != -1 || a.Timestamp != -1 ||
		a.LeaderEpoch != -1 {
		t.Errorf("behind the last: %+v", a)
	}
	a := n.One(mail.Request{Kind: mail.RequestListOffset, Partition: id, LeaderEpoch: -1,
		Lookup: mail.LookupMaxTimestamp})
	if a.Offset != 29 || a.Timestamp != base+290 {
		t.Errorf("max timestamp: %+v", a)
	}
	if n.Owner(id).Parts(id).Readers.Lookups() != 0 {
		t.Errorf("%d look-ups left", n.Owner(id).Parts(id).Readers.Lookups())
	}
}

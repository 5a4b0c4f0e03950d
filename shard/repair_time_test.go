package shard_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// A compressed batch from a Kafka client is stored with the max timestamp of its records, so that a
// lookup by time finds it.
func TestMaxTimestampOfCompressedBatchIsRepaired(t *testing.T) {
	for _, c := range []struct {
		name, validate string
		trusted        bool
		header         func(actual int64) int64
	}{
		{"missing", "false", true, func(int64) int64 { return -1 }},
		{"rounded down", "false", false, func(ms int64) int64 { return ms - 1 }},
		{"too late, on a topic that validates", "true", true, func(ms int64) int64 { return ms + 1 }},
	} {
		n := shardtest.New(t, 1)
		id := n.Create("t", 1, "compression.validate", c.validate).Partitions[0].ID
		start := n.Clock.Wall/1e6 - 10_000
		for i := range int64(3) {
			batch := n.Batch(shardtest.BatchSpec{Records: 2, Value: 100, Codec: proto.CodecGzip,
				Producer: -1, Timestamp: start + 1000*i})
			batch.SetMaxTimestamp(c.header(batch.MaxTimestamp()))
			r := n.ProduceBatch(id, batch)
			r.RepairTime, r.TrustTime = true, c.trusted
			if a := n.One(r); a.Err != nil {
				t.Fatalf("%s: %v", c.name, a.Err)
			}
		}
		for after, want := range map[int64]core.Offset{0: 0, 1: 2, 2000: 4, 2001: -1} {
			a := n.One(mail.Request{Kind: mail.RequestListOffset, Partition: id, LeaderEpoch: -1,
				Lookup: mail.LookupTime, Timestamp: start + after})
			if a.Err != nil || a.Offset != want {
				t.Errorf("%s: offset %d after %d ms (%v), want %d", c.name, a.Offset, after, a.Err,
					want)
			}
		}
		if got := len(n.ReadAll(id)); got != 6 {
			t.Errorf("%s: read %d records, want 6", c.name, got)
		}
	}
}

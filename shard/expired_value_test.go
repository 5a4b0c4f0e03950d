package shard_test

import (
	"maps"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// In a compacted topic, an expired message deletes its key, for the clients of both protocols.
func TestAnExpiredMessageDoesNotReviveAnOlderValue(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("state", 1, "cleanup.policy", "compact", "min.compaction.lag.ms", "1h",
		"max.compaction.lag.ms", "2h").Partitions[0].ID
	ttl := (&proto.Attributes{ExpiresAt: n.Clock.Wall/1e6 + 2000}).AppendHeaders(nil, nil)
	for _, records := range [][]proto.Record{
		{{Key: []byte("price"), Value: []byte("100")}, {Key: []byte("customer"), Value: []byte("address")}},
		{{Key: []byte("price"), Value: []byte("250"), Headers: ttl}, {Key: []byte("stock"), Value: []byte("7")},
			{Key: []byte("customer"), Headers: ttl}},
	} {
		var b proto.BatchBuilder
		b.UseAttributes()
		for _, r := range records {
			if err := b.Append(&r); err != nil {
				t.Fatal(err)
			}
		}
		batch, err := b.Build()
		if err != nil || n.One(n.ProduceBatch(id, batch)).Err != nil {
			t.Fatal("the batch was not stored:", err)
		}
	}
	check := func(when string, wantRecords int, want map[string]string) {
		t.Helper()
		for _, gaps := range []mail.Gaps{0, mail.GapsSkipped, mail.GapsHidden} {
			records := readWithGaps(n, id, gaps)
			view := map[string]string{}
			for _, r := range records {
				if view[string(r.Key)] = string(r.Value); len(r.Value) == 0 {
					delete(view, string(r.Key))
				}
			}
			if len(records) != wantRecords || !maps.Equal(view, want) {
				t.Errorf("%s, gaps %d: %d records give %v, want %d that give %v", when, gaps, len(records), view, wantRecords, want)
			}
		}
	}
	check("before the expiry", 5, map[string]string{"price": "250", "stock": "7"})
	n.Clock.Advance(time.Minute)
	check("after the expiry", 5, map[string]string{"stock": "7"})
	for range 30 {
		n.Clock.Advance(10 * time.Minute)
		n.RunUntilIdle()
	}
	check("after compaction", 3, map[string]string{"stock": "7"})
	shardtest.PowerLoss(n)
	check("after a restart", 3, map[string]string{"stock": "7"})
}

func readWithGaps(n *shardtest.Node, id core.PartitionID, gaps mail.Gaps) (records []proto.Record) {
	f := n.FetchRequest(id, 0)
	f.Gaps, f.Received = gaps, n.Owner(id).Now
	for got := n.Ask(f); ; got = n.Responses() {
		if len(got) != 1 || got[0].Err != nil || got[0].Batches == nil {
			n.T.Fatalf("got %+v, want records", got)
		}
		records = append(records, shardtest.RecordsIn(n.T, got[0].Batches)...)
		n.ReturnBatches(id, got[0].Batches)
		if n.RunUntilIdle(); !got[0].More {
			return records
		}
	}
}

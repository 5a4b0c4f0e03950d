package shard_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestEvictedAbortsStayHiddenAndAreNotCounted(t *testing.T) {
	tinyTable := func(o *port.Options) { o.AbortedRangesMax = 1 }
	n := shardtest.New(t, 1, tinyTable)
	id := n.Create("orders", 1, "message.ttl.ms", "10000").Partitions[0].ID
	tx := n.NewTransactionalProducer("billing")
	for round := range 4 {
		if round == 1 {
			n.Clock.Advance(time.Minute) // the first round expires
			n.RunUntilIdle()
		}
		tx.Produce(id, 1)
		tx.Commit()
		tx.Produce(id, 5)
		tx.Abort()
	}
	records, stats := n.ReadAll(id), &n.Owner(id).Parts(id).Stats
	if len(records) != 3 || stats.MessagesOut != 3 || stats.Expired > 1 {
		t.Errorf("%d records were read, %d count as delivered and %d as expired; want 3, 3 and at most 1",
			len(records), stats.MessagesOut, stats.Expired)
	}
}

func TestMaxTimestampLookupSkipsAbortedRecords(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("orders", 1).Partitions[0].ID
	tx := n.NewTransactionalProducer("billing")
	for age, end := range []func(){tx.Commit, tx.Abort} {
		spec := shardtest.BatchSpec{Records: 1, Value: 10, Timestamp: shardtest.Start.UnixMilli() + int64(age)}
		if a := n.One(tx.ProduceRequest(id, spec)); a.Err != nil {
			t.Fatal(a.Err)
		}
		end()
	}
	for uncommitted, want := range map[bool]core.Offset{false: 0, true: 1} {
		a := n.One(mail.Request{Kind: mail.RequestListOffset, Partition: id, LeaderEpoch: -1,
			Lookup: mail.LookupMaxTimestamp, Uncommitted: uncommitted})
		if a.Err != nil || a.Offset != want {
			t.Errorf("uncommitted %t: got offset %d and error %v, want offset %d", uncommitted, a.Offset, a.Err, want)
		}
	}
}

package shard_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// Compaction may remove the end of one leader epoch and the start of the next. A consumer that has
// read up to this gap continues after it. The skipped records belong to later epochs, which must
// not be mistaken for a truncation of the log.
func TestReadOverCompactedEpochs(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("c", 1, "cleanup.policy", "compact", "segment.bytes", "1MiB",
		"max.message.bytes", "512KiB").Partitions[0].ID
	const records = 3
	for range 6 { // each time the same keys, in another epoch
		for range 3 {
			if a := n.One(n.ProduceRequest(id,
				shardtest.BatchSpec{Records: records, Value: 100 << 10,
					Producer: -1})); a.Err != nil {
				t.Fatal(a.Err)
			}
			n.Clock.Advance(2 * time.Second)
			n.RunUntilIdle()
		}
		n.Crash(1, mem.CrashOptions{})
	}
	p := n.Owner(id).Partitions()[id]
	first := func() core.Offset {
		all := n.ReadAll(id)
		if len(all) == 0 {
			t.Fatal("nothing is left")
		}
		return core.Offset(all[0].Offset)
	}
	for step := 0; first() < 4*3*records; step++ {
		if step > 100 {
			t.Fatalf("compaction has kept the record at %d", first())
		}
		if a := n.One(n.ProduceRequest(id,
			shardtest.BatchSpec{Records: records, Value: 100 << 10, Producer: -1})); a.Err != nil {
			t.Fatal(a.Err)
		}
		n.Clock.Advance(10 * time.Minute)
		n.RunUntilIdle()
	}
	epoch, end, ok := p.Log.Epochs().End(1, p.Replica.LogEndOffset())
	if !ok || epoch != 1 || end >= first() {
		t.Fatalf("epoch %d ends at %d, the first record is %d", epoch, end, first())
	}
	r := n.FetchRequest(id, end-1)
	r.LastEpoch = 1
	a := n.One(r)
	if a.Err != nil || len(shardtest.RecordsIn(t, a.Batches)) == 0 {
		t.Errorf("a fetch behind epoch 1: %+v", a.Err)
	}
	n.ReturnBatches(id, a.Batches)
	n.RunUntilIdle()
	n.Responses() // further chunks
	n.Ask(mail.Request{Kind: mail.RequestSubscribe, ID: shardtest.Subscription, Partition: id,
		Offset: end - 1, LeaderEpoch: -1, LastEpoch: 1})
	pushed := 0
	for _, a := range n.Lend(n.Owner(id), 1<<20) {
		if a.Err != nil {
			t.Errorf("a push behind epoch 1: %v", a.Err)
		}
		if a.Kind == mail.ResponseDeliver {
			pushed += len(shardtest.RecordsIn(t, a.Batches))
		}
	}
	if pushed == 0 {
		t.Error("nothing was pushed")
	}
}

// With compact,delete, even the newest record of a key is deleted when it is too old.
func TestCompactAndDelete(t *testing.T) {
	for policy, keeps := range map[string]bool{"compact": true, "compact,delete": false} {
		n := shardtest.New(t, 1)
		id := n.Create("c", 1, "cleanup.policy", policy, "segment.bytes", "1MiB",
			"max.message.bytes", "512KiB", "retention.ms", "12h").Partitions[0].ID
		pass := func() {
			n.Clock.Advance(10 * time.Minute)
			n.RunUntilIdle()
		}
		for range 20 { // each time the same keys
			n.One(n.ProduceRequest(id, shardtest.BatchSpec{Records: 3, Value: 100 << 10,
				Producer: -1}))
			pass()
		}
		if left := len(n.ReadAll(id)); left < 3 || left == 60 {
			t.Errorf("%s: compaction leaves %d records of 60", policy, left)
		}
		for range 100 {
			pass()
		}
		if left := len(n.ReadAll(id)); left > 0 != keeps {
			t.Errorf("%s: %d records outlive the retention", policy, left)
		}
	}
}

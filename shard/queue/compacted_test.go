package queue_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// Offsets that compaction has removed are settled automatically.
func TestQueueOverCompactedRecords(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("c", 1, "cleanup.policy", "compact", "segment.bytes", "1MiB",
		"max.message.bytes", "512KiB").Partitions[0].ID
	const records = 3
	write := func() {
		if a := n.One(n.ProduceRequest(id,
			shardtest.BatchSpec{Records: records, Value: 100 << 10, Producer: -1})); a.Err != nil {
			t.Fatal(a.Err)
		}
	}
	write()
	w := n.Worker(id, 1)
	w.Lease(0)
	p := n.Owner(id).Parts(id)
	for step := 0; ; step++ {
		if step > 100 {
			t.Fatal("compaction has left everything")
		}
		write()
		n.Clock.Advance(10 * time.Minute)
		n.RunUntilIdle()
		if all := n.ReadAll(id); step > 10 && int64(len(all)) < int64(p.Replica.LogEndOffset()) {
			break
		}
	}
	available := map[int64]bool{}
	for _, r := range n.ReadAll(id) {
		available[r.Offset] = true
	}
	n.Responses()
	w.N = n
	got := map[int64]bool{}
	for range 300 {
		r := w.Request(mail.RequestLeaseCredit)
		r.Records = 100
		n.Send(&r)
		n.RunUntilIdle()
		var ranges []proto.SettledRange
		for _, a := range n.Responses() {
			if a.Kind != mail.ResponseLeased {
				continue
			}
			for _, r := range a.Body.(*mail.Leased).Ranges {
				ranges = append(ranges, shardtest.Outcome(proto.SettlementAck, 1, r.BaseOffset,
					r.NextOffset))
				for o := r.BaseOffset; o < r.NextOffset; o++ {
					got[o] = true
				}
			}
			n.ReturnBatches(id, a.Batches)
		}
		if len(ranges) == 0 {
			break
		}
		w.MustSettle(ranges...)
	}
	for o := range available {
		if !got[o] {
			t.Errorf("record %d was not delivered", o)
		}
	}
	if len(got) >= int(p.Replica.LogEndOffset()) {
		t.Errorf("%d of %d offsets were delivered, %d have a record", len(got),
			p.Replica.LogEndOffset(), len(available))
	}
	if s, _ := p.Offsets.Table.Get("g"); core.Offset(s.Offset) != p.Replica.LogEndOffset() {
		t.Errorf("low %d of %d", s.Offset, p.Replica.LogEndOffset())
	}
}

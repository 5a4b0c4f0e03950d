package queue_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// A new group is rejected if the partition has no room left for its state.
func TestTooManyQueues(t *testing.T) {
	n, id := shardtest.NewQueue(t, 5)
	w := n.Worker(id, 1)
	w.Lease(0)
	cs := n.Machines[0].Parts(id).Offsets
	cs.WindowGrowth = cs.Table.QueueRoom(0)
	r := w.Request(mail.RequestLease)
	r.ID, r.Body = 78, &mail.Lease{Group: "h", Member: "x", Owner: 2}
	if a := n.One(r); a.Err == nil || a.Err.Code != proto.CodeGroupFull ||
		a.Kind != mail.ResponseLease {
		t.Fatalf("%+v", a)
	}
	cs.WindowGrowth = 0
	if a := n.Ask(r)[0]; a.Err != nil {
		t.Fatal(a.Err)
	}
	if a := n.Ask(r)[0]; a.Err == nil || a.Err.Code != proto.CodeInvalidRequest {
		t.Fatalf("a partition that is there already: %+v", a)
	}
}

// Deliveries wait for their connection's or the shard's memory, and resume when it is released.
func TestQueueWaitsForMemory(t *testing.T) {
	const count = 60
	n := shardtest.New(t, 1, func(o *port.Options) { o.MemoryBytes = 32 << 20 })
	id := n.Create("jobs", 1).Partitions[0].ID
	for range count {
		shardtest.ProduceN(n, id, 1, 1, 900<<10)
	}
	var all []*shardtest.Worker
	total := 0
	take := func(responses []mail.Response) {
		for _, w := range all {
			before := len(w.Kept)
			responses = w.Take(responses)
			total += len(w.Kept) - before
		}
	}
	for i := range uint32(8) {
		w := n.Worker(id, 1+i)
		w.Full = true
		w.Lease(0)
		all = append(all, w)
		r := w.Request(mail.RequestLeaseCredit)
		r.Records = 100
		n.Send(&r)
		n.RunUntilIdle()
		take(n.Responses())
	}
	m := n.Machines[0]
	if most := len(all[0].Kept); most > 5 || m.Stats.MemoryWaits == 0 || total >= count {
		t.Fatalf("the first connection has %d deliveries, all have %d, %d have waited", most, total,
			m.Stats.MemoryWaits)
	}
	for round := 0; total < count; round++ {
		if round > 3*count {
			t.Fatalf("%d deliveries of %d", total, count)
		}
		for _, w := range all {
			if len(w.Kept) > 0 {
				n.ReturnBatches(id, w.Kept[0])
				w.Kept = w.Kept[1:]
				break
			}
		}
		n.RunUntilIdle()
		take(n.Responses())
	}
	for _, w := range all {
		m.Receive(&mail.Request{Kind: mail.RequestDisconnect, Conn: w.Conn})
	}
	n.RunUntilIdle()
	take(n.Responses())
	for _, w := range all {
		for _, batches := range w.Kept {
			n.ReturnBatches(id, batches)
		}
	}
	if m.Memory.Responses != 0 || m.ConnectionCount() != 0 || m.CanResumeReader() {
		t.Errorf("%d bytes are held, %d peers, a group waits: %v", m.Memory.Responses, m.ConnectionCount(),
			m.CanResumeReader())
	}
}

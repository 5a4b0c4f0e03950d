package queue_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/queue"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// A LEASE that times out while the group's first entry is being written can be retried immediately.
func TestLeaseCanBeRetriedWhileTheGroupStarts(t *testing.T) {
	n, id := shardtest.NewQueue(t, 10)
	w := n.Worker(id, 1)
	n.Held = true
	r := w.Request(mail.RequestLease)
	r.Wait, r.Body = int64(time.Second), &mail.Lease{Group: "g", Member: w.Name, Owner: 1}
	n.Send(&r)
	n.RunUntilIdle()
	n.Clock.Advance(2 * time.Second)
	if others := w.RunUntilIdle(); len(others) != 1 || others[0].Err == nil ||
		others[0].Err.Code != proto.CodeTimedOut {
		t.Fatalf("%+v", others)
	}
	again := w.Request(mail.RequestLease)
	again.Body = &mail.Lease{Group: "g", Member: w.Name, Owner: 1}
	n.Send(&again)
	n.RunUntilIdle()
	n.Held = false
	if others := w.RunUntilIdle(); len(others) != 1 || others[0].Err != nil {
		t.Fatalf("%+v", others)
	}
	shardtest.WantRecords(t, "leased once", w.Credit(4), shardtest.Records(1, 0, 4))
	if q := n.Machines[0].Parts(id).Queue.ByName()["g"]; len(q.Shares()) != 1 ||
		len(q.Members()) != 1 || len(q.Left()) != 0 {
		t.Errorf("%d shares, %d members, %d left", len(q.Shares()), len(q.Members()), len(q.Left()))
	}
}

// A departed member leaves no state once its leases are settled, however long they could have
// lasted.
func TestWorkerChurnLeavesNoState(t *testing.T) {
	n, id := shardtest.NewQueue(t, 500)
	w, stays := n.Worker(id, 1), n.Worker(id, 2)
	stays.Lease(0)
	for o := range int64(300) {
		r := w.Request(mail.RequestLease)
		r.Body = &mail.Lease{Group: "g", Member: w.Name, Owner: 1, TimeoutMillis: 24 * 3600_000}
		n.Send(&r)
		w.RunUntilIdle()
		if got := w.Credit(1); len(got) != 1 || got[0].Offset != o {
			t.Fatalf("got %v", got)
		}
		leave := w.Request(mail.RequestUnlease)
		n.Machines[0].Receive(&leave)
		w.Ack(1, o, o+1)
	}
	group, subscription, member := n.Machines[0].Parts(id).Queue.Kept("g", w.Name)
	if most := 2 * queue.LeftSpare; group > most || subscription > most || member > most {
		t.Errorf("%d shares are kept by the group, %d by the subscription, %d by the member", group,
			subscription, member)
	}
	// A member that leaves while it holds a lease is remembered, and may still settle that lease.
	r := w.Request(mail.RequestLease)
	r.Body = &mail.Lease{Group: "g", Member: w.Name, Owner: 1, TimeoutMillis: 24 * 3600_000}
	n.Send(&r)
	w.RunUntilIdle()
	shardtest.WantRecords(t, "one more", w.Credit(1), shardtest.Records(1, 300, 301))
	leave := w.Request(mail.RequestUnlease)
	n.Machines[0].Receive(&leave)
	for range 4 * queue.LeftSpare {
		lease2(stays, t)
	}
	w.Ack(1, 300, 301)
}

// lease2 removes the worker's partition from its subscription and adds it again.
func lease2(w *shardtest.Worker, t *testing.T) {
	t.Helper()
	leave := w.Request(mail.RequestUnlease)
	w.N.Owner(w.ID).Receive(&leave)
	w.Lease(0)
}

// The limit on pending settlements counts ranges, since one SETTLE may have many.
func TestPendingSettlesAreBounded(t *testing.T) {
	n, id := shardtest.NewQueue(t, 10)
	w := n.Worker(id, 1)
	w.Lease(0)
	w.Credit(10)
	w.NewDeliveries()
	p := n.Machines[0].Parts(id)
	*p.Queue.Settles() = queue.SettleRangesWaitMax - 2
	if _, err := w.TrySettle(shardtest.Outcome(proto.SettlementAck, 1, 0, 1),
		shardtest.Outcome(proto.SettlementAck, 1, 1, 2),
		shardtest.Outcome(proto.SettlementAck, 1, 2,
			3)); err == nil || err.Code != proto.CodeOverloaded {
		t.Errorf("%v", err)
	}
	w.MustSettle(shardtest.Outcome(proto.SettlementAck, 1, 0, 1),
		shardtest.Outcome(proto.SettlementAck, 1, 1, 2))
	if *p.Queue.Settles() != queue.SettleRangesWaitMax-2 {
		t.Errorf("%d wait", *p.Queue.Settles())
	}
	w.WantState(2, 10, 0, 8, 0, 0)
}

// Adding credit or finishing a delivery does not schedule any work for the subscription's
// partitions that have no records.
func TestIdlePartitionsCostNothing(t *testing.T) {
	const partitions = 50
	n := shardtest.New(t, 1)
	topic := n.Create("jobs", partitions)
	w := n.Worker(topic.Partitions[0].ID, 1)
	for _, p := range topic.Partitions {
		w.ID = p.ID
		w.Lease(0)
	}
	w.ID, w.Full = topic.Partitions[0].ID, true
	w.Credit(10)
	produced := n.ProduceRequest(w.ID, shardtest.BatchSpec{Records: 1, Value: 10, Producer: -1})
	n.Send(&produced)
	w.RunUntilIdle()
	shardtest.WantRecords(t, "got", w.NewDeliveries(), shardtest.Records(1, 0, 1))
	m := n.Machines[0]
	credit := w.Request(mail.RequestLeaseCredit)
	credit.Records = 5
	m.Receive(&credit)
	m.Receive(&mail.Request{Kind: mail.RequestReturn, Batches: w.Kept[0]})
	if m.Parts(0).Queues.Leasable.Len() > 1 {
		t.Errorf("%d groups in the round", m.Parts(0).Queues.Leasable.Len())
	}
	w.Full = false
	// Partitions that were parked without credit become ready when there is some.
	recall := w.Request(mail.RequestLeaseRecall)
	m.Receive(&recall)
	w.RunUntilIdle()
	for _, p := range topic.Partitions {
		r := n.ProduceRequest(p.ID, shardtest.BatchSpec{Records: 1, Value: 10, Producer: -1})
		n.Send(&r)
	}
	w.RunUntilIdle()
	got := w.Credit(partitions)
	for range 5 { // only a few deliveries are in flight at a time
		w.RunUntilIdle()
		got = append(got, w.NewDeliveries()...)
	}
	if len(got) != partitions {
		t.Errorf("got %d records of %d partitions", len(got), partitions)
	}
}

// A subscription pays only for its current partitions, so it must not keep the ones that it has removed.
func TestRemovedPartitionsDoNotStayParked(t *testing.T) {
	n := shardtest.New(t, 1)
	partitions := n.Create("jobs", 300).Partitions
	w := n.Worker(partitions[0].ID, 1)
	for _, p := range partitions {
		shardtest.ProduceN(n, p.ID, 1, 1, 10)
		w.ID = p.ID
		w.Lease(0)
	}
	s := n.Machines[0].Parts(partitions[0].ID).Queue.ByName()["g"].Shares()[0]
	if got := s.ListCapacity(); got < len(partitions) {
		t.Fatalf("%d partitions are parked without credit, want %d", got, len(partitions))
	}
	for _, p := range partitions[1:] {
		w.ID = p.ID
		leave := w.Request(mail.RequestUnlease)
		n.Machines[0].Receive(&leave)
	}
	if got := s.ListCapacity(); got > 64 {
		t.Errorf("one partition keeps lists of %d entries, want at most 64", got)
	}
}

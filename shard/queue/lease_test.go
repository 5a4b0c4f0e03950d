package queue_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/queue"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// Members share a partition, and each record goes to one of them. Records can be settled in any
// order, and the group's lowest unsettled offset advances accordingly. Everything except the leases
// survives a power loss.
func TestWorkersShareAQueue(t *testing.T) {
	n, id := shardtest.NewQueue(t, 20)
	a, b := n.Worker(id, 1), n.Worker(id, 2)
	if err := a.TryLease(1, -1); err == nil || err.Code != proto.CodeOffsetOutOfRange ||
		err.Offsets.Latest != 20 {
		t.Fatalf("a group that has not begun: %v", err)
	}
	a.Lease(2)
	b.Lease(-1)
	shardtest.WantRecords(t, "a", a.Credit(4), shardtest.Records(1, 2, 6))
	shardtest.WantRecords(t, "b", b.Credit(4), shardtest.Records(1, 6, 10))
	a.WantState(2, 10, 10, 8, 0, 0)
	a.MustSettle(shardtest.Outcome(proto.SettlementAck, 1, 2, 3),
		shardtest.Outcome(proto.SettlementAck, 1, 4, 5))
	b.Ack(1, 7, 10)
	a.WantState(3, 10, 10, 3, 0, 0)
	shardtest.PowerLoss(n)
	a.WantState(3, 10, 13, 0, 0, 0)
	b.Lease(-1)
	shardtest.WantRecords(t, "after the power cut", b.Credit(5),
		[]shardtest.Delivered{{Offset: 3, Attempt: 2}, {Offset: 5, Attempt: 2},
			{Offset: 6, Attempt: 2}, {Offset: 10, Attempt: 1}, {Offset: 11, Attempt: 1}})
	// Worker a has lost its leases, so its late ack and nack have no effect.
	results, err := a.TrySettle(shardtest.Outcome(proto.SettlementAck, 1, 3, 4),
		shardtest.Outcome(proto.SettlementNack, 1, 5, 7))
	if err != nil || results[0].Error.Code != proto.CodeLeaseLost || results[1].Settled != 0 {
		t.Fatalf("%+v, %v", results, err)
	}
	// An outcome for the wrong attempt is rejected too, but the rest of the range takes effect.
	results, _ = b.TrySettle(shardtest.Outcome(proto.SettlementAck, 1, 3, 4),
		shardtest.Outcome(proto.SettlementAck, 2, 3, 7))
	if results[0].Error.Code != proto.CodeLeaseLost ||
		results[1].Error.Code != proto.CodeLeaseLost || results[1].Settled != 3 {
		t.Fatalf("%+v", results)
	}
	b.WantState(10, 12, 8, 2, 0, 0)
}

// A delivery is pushed only once its attempt count is durable, and the same goes for the response
// to an outcome.
func TestAttemptIsCountedBeforeDelivery(t *testing.T) {
	for _, level := range []string{"sync", "batch", "none"} {
		n, id := shardtest.NewQueue(t, 10, "durability", level, "flush.ms", "60000")
		w := n.Worker(id, 1)
		w.Lease(0)
		n.RunUntilIdle()
		n.Held = true
		shardtest.WantRecords(t, level+": before its count is on disk", w.Credit(3), nil)
		n.Held = false
		w.RunUntilIdle()
		shardtest.WantRecords(t, level, w.NewDeliveries(), shardtest.Records(1, 0, 3))
		n.Held = true
		r := w.Request(mail.RequestSettle)
		r.ID, r.Body = 5, &mail.Settle{Group: "g", Member: w.Name,
			Ranges: []proto.SettledRange{shardtest.Outcome(proto.SettlementAck, 1, 0, 1)}}
		n.Send(&r)
		if got := w.RunUntilIdle(); len(got) != 0 {
			t.Fatalf("%s: an outcome that is not on disk is answered with %+v", level, got)
		}
		n.Held = false
		if got := w.RunUntilIdle(); len(got) != 1 || got[0].Err != nil {
			t.Fatalf("%s: %+v", level, got)
		}
		shardtest.PowerLoss(n)
		w.Lease(-1)
		want := []shardtest.Delivered{{Offset: 1, Attempt: 2}, {Offset: 2, Attempt: 2}}
		shardtest.WantRecords(t, level+" after a power cut", w.Credit(2), want)
	}
}

// With queue.attempts=relaxed, a delivery writes nothing to the log. A power loss therefore forgets
// the attempts that were made since the last ack or nack was stored.
func TestRelaxedAttempts(t *testing.T) {
	n, id := shardtest.NewQueue(t, 10, "queue.attempts", "relaxed", "queue.max.deliveries", "4")
	w := n.Worker(id, 1)
	w.Lease(0)
	frames := n.Machines[0].Snapshot().OffsetFrames
	shardtest.WantRecords(t, "relaxed", w.Credit(3), shardtest.Records(1, 0, 3))
	if n.Machines[0].Snapshot().OffsetFrames != frames {
		t.Error("a relaxed delivery took a frame")
	}
	w.MustSettle(shardtest.Outcome(proto.SettlementNack, 1, 1, 2))
	shardtest.WantRecords(t, "again", w.Credit(1), []shardtest.Delivered{{Offset: 1, Attempt: 2}})
	shardtest.PowerLoss(n)
	w.Lease(-1)
	shardtest.WantRecords(t, "after a power cut", w.Credit(3),
		[]shardtest.Delivered{{Offset: 0, Attempt: 1}, {Offset: 1, Attempt: 2},
			{Offset: 2, Attempt: 1}})
}

// An expired lease makes the record available until its attempts are exhausted. A member that is
// still working extends its lease.
func TestLeaseTimeout(t *testing.T) {
	n, id := shardtest.NewQueue(t, 5, "queue.ack.timeout.ms", "1000", "queue.max.deliveries", "2")
	a, b := n.Worker(id, 1), n.Worker(id, 2)
	a.Lease(0)
	b.Lease(-1)
	shardtest.WantRecords(t, "a", a.Credit(5), shardtest.Records(1, 0, 5))
	a.Wait(900 * time.Millisecond)
	a.MustSettle(shardtest.Outcome(proto.SettlementExtend, 1, 0, 2))
	a.Ack(1, 4, 5)
	b.Credit(10)
	shardtest.WantRecords(t, "b after the time-out", b.Wait(200*time.Millisecond),
		shardtest.Records(2, 2, 4))
	if results, _ := a.TrySettle(shardtest.Outcome(proto.SettlementNack, 1, 2, 4),
		shardtest.Outcome(proto.SettlementExtend, 1, 2,
			4)); results[0].Settled != 0 || results[1].Settled != 0 {
		t.Fatalf("who was too late: %+v", results)
	}
	a.WantState(0, 5, 0, 4, 0, 0)
	b.Ack(2, 2, 3)
	// The last of 3 attempts has timed out. The record fails permanently, even if its member then
	// sends an outcome.
	shardtest.WantRecords(t, "b", b.Wait(1050*time.Millisecond), shardtest.Records(2, 0, 2))
	results, _ := b.TrySettle(shardtest.Outcome(proto.SettlementNack, 2, 3, 4))
	if results[0].Error.Code != proto.CodeLeaseLost {
		t.Fatalf("%+v", results)
	}
	b.WantState(0, 5, 0, 2, 0, 1)
	want := progress.QueueCounts{Delivered: 9, Redelivered: 4, Acked: 2, Failed: 5, TimedOut: 5,
		Dead: 1}
	if s := n.Machines[0].Snapshot(); s.Queue != want || len(s.Queues) != 1 ||
		s.Queues[0].QueueCounts != want {
		t.Errorf("counted %+v, shown %+v", s.Queue, s.Queues)
	}
}

// Closing a connection or ending a subscription releases its records immediately. Removing only a
// partition keeps the leases. Records without attempts left fail permanently.
func TestLeavingWorkerReleasesItsJobs(t *testing.T) {
	for _, way := range []string{"disconnect", "close", "remove, then disconnect"} {
		n, id := shardtest.NewQueue(t, 10, "queue.max.deliveries", "2")
		a, b := n.Worker(id, 1), n.Worker(id, 2)
		a.Lease(0)
		b.Lease(-1)
		shardtest.WantRecords(t, way, a.Credit(3), shardtest.Records(1, 0, 3))
		shardtest.WantRecords(t, way, b.Credit(3), shardtest.Records(1, 3, 6))
		b.Credit(10)
		b.Ack(1, 3, 6)
		b.Ack(1, 6, 10)
		b.NewDeliveries()
		switch way {
		case "close":
			r := a.Request(mail.RequestUnlease)
			r.Partition = 0
			n.Owner(id).Receive(&r)
		case "remove, then disconnect":
			r := a.Request(mail.RequestUnlease)
			n.Send(&r)
			b.RunUntilIdle()
			shardtest.WantRecords(t, way, b.NewDeliveries(), nil)
			a.Ack(1, 0, 1)
			a.Disconnect()
		default:
			a.Disconnect()
		}
		b.RunUntilIdle()
		first := int64(0)
		if way == "remove, then disconnect" {
			first = 1
		}
		shardtest.WantRecords(t, way+": b, alone", b.NewDeliveries(), shardtest.Records(2, first, first+1))
		b.Disconnect()
		b.WantState(first, 10, uint64(2-first), 0, 1, 0) // it may come back with an outcome
		b.Wait(queue.QueueGrace)
		b.WantState(first, 10, uint64(2-first), 0, 0, 1)
		if d := b.Describe(); d.Blockers[0].Reason != "abandoned" {
			t.Errorf("%s: %+v", way, d.Blockers[0])
		}
		if m := n.Machines[0]; m.ConnectionCount() != 0 || m.Memory.Responses != 0 {
			t.Errorf("%s: %d peers, %d bytes are held", way, m.ConnectionCount(), m.Memory.Responses)
		}
	}
}

// A lost lease counts as a failure, so the record backs off before redelivery. Until another member
// leases it, the previous member may still settle or resume it, even on another connection.
func TestLostLeasesBackOff(t *testing.T) {
	for _, way := range []string{"disconnect", "time-out", "power cut"} {
		n, id := shardtest.NewQueue(t, 5, "queue.backoff.ms", "2000", "queue.ack.timeout.ms",
			"1000")
		a, b := n.Worker(id, 1), n.Worker(id, 2)
		a.Lease(0)
		shardtest.WantRecords(t, way, a.Credit(5), shardtest.Records(1, 0, 5))
		switch way {
		case "disconnect":
			a.Disconnect()
		case "time-out":
			r := a.Request(mail.RequestUnlease)
			n.Send(&r)
			a.Wait(time.Second)
		case "power cut":
			shardtest.PowerLoss(n)
		}
		a.Lease(-1)
		b.Lease(-1)
		shardtest.WantRecords(t, way+": at once", b.Credit(5), nil)
		if d := b.Describe(); d.Delayed != 5 ||
			d.Blockers[0].State != proto.QueueRecordStateDelayed ||
			d.Blockers[0].UntilMs < n.Clock.Wall/1e6 {
			t.Errorf("%s: %+v", way, d)
		}
		a.Ack(1, 0, 1)
		a.MustSettle(shardtest.Outcome(proto.SettlementExtend, 1, 1, 2))
		shardtest.WantRecords(t, way+": after the back-off", b.Wait(2050*time.Millisecond),
			shardtest.Records(2, 2, 5))
		if results, err := a.TrySettle(shardtest.Outcome(proto.SettlementAck, 1, 2,
			3)); err != nil ||
			results[0].Error.Code != proto.CodeLeaseLost {
			t.Errorf("%s: %+v, %v", way, results, err)
		}
	}
}

// If a member leaves while a delivery's attempt count is still being written, it has not received
// the records, so the attempt does not count.
func TestUnseenDeliveryDoesNotCount(t *testing.T) {
	n, id := shardtest.NewQueue(t, 5)
	a, b := n.Worker(id, 1), n.Worker(id, 2)
	a.Lease(0)
	b.Lease(-1)
	n.Held = true
	a.Credit(5)
	a.Disconnect()
	n.Held = false
	b.RunUntilIdle()
	shardtest.WantRecords(t, "b", b.Credit(5), shardtest.Records(1, 0, 5))
	b.WantState(0, 5, 0, 5, 0, 0)
}

// Pushes use credit, a lack of credit is reported, and a recall returns the unused credit.
func TestLeaseCredit(t *testing.T) {
	n, id := shardtest.NewQueue(t, 10)
	w := n.Worker(id, 1)
	w.Lease(0)
	if w.RunUntilIdle(); w.More != 1 {
		t.Fatalf("told %d times that there are records and no credit", w.More)
	}
	shardtest.WantRecords(t, "4", w.Credit(4), shardtest.Records(1, 0, 4))
	if w.More != 2 {
		t.Fatalf("told %d times", w.More)
	}
	shardtest.WantRecords(t, "the rest", w.Credit(10), shardtest.Records(1, 4, 10))
	recall := w.Request(mail.RequestLeaseRecall)
	n.Send(&recall)
	if w.RunUntilIdle(); w.Recalled != 4 || w.More != 2 {
		t.Fatalf("a recall gives %d back, told %d times", w.Recalled, w.More)
	}
	w.Take(n.Ask(n.ProduceRequest(id, shardtest.BatchSpec{Records: 5, Producer: -1})))
	if w.RunUntilIdle(); w.More != 3 || len(w.NewDeliveries()) != 0 {
		t.Fatalf("told %d times", w.More)
	}
	stranger := n.Worker(id, 9)
	recall = stranger.Request(mail.RequestLeaseRecall)
	n.Send(&recall)
	n.RunUntilIdle()
	if got := n.Responses(); len(got) != 1 || got[0].Records != 0 || !got[0].Recalled ||
		n.Machines[0].ConnectionCount() != 1 {
		t.Fatalf("%+v, %d peers", got, n.Machines[0].ConnectionCount())
	}
}

// Records are split among the waiting members round-robin, so that no member takes them all.
func TestLeasesAreGrantedRoundRobin(t *testing.T) {
	n, id := shardtest.NewQueue(t, 100)
	var all []*shardtest.Worker
	for i := range uint32(4) {
		w := n.Worker(id, 1+i)
		w.Lease(0)
		all = append(all, w)
	}
	n.Held = true // so that all credit arrives before the first delivery
	for _, w := range all {
		r := w.Request(mail.RequestLeaseCredit)
		r.Records = 100
		w.N.Owner(id).Receive(&r)
	}
	n.Held = false
	n.RunUntilIdle()
	responses := n.Responses()
	total := 0
	for _, w := range all {
		responses = w.Take(responses)
		if n := len(w.Got); n < 10 || n > 40 {
			t.Errorf("%s has %d records", w.Name, n)
		}
		total += len(w.Got)
	}
	if total != 100 {
		t.Errorf("%d records were leased", total)
	}
}

// Raising the topic's durability can lower the high watermark. If that happens while a delivery is
// being read, the records above the new high watermark are not leased until later.
func TestLeasesInFlightRespectARaisedDurability(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "in a cluster, raising the durability does not lower the high watermark")
	n := shardtest.New(t, 1)
	topic := n.Create("jobs", 1, "durability", "batch", "flush.ms", "60000")
	id := topic.Partitions[0].ID
	shardtest.ProduceN(n, id, 1, 1, 10)
	w := n.Worker(id, 1)
	w.Lease(0)
	shardtest.ProduceN(n, id, 1, 1, 10)
	m := n.Machines[0]
	p := m.Parts(id)
	n.Held = true
	g := p.Queue.Reserve("g", w.Name, 5)
	if !m.Parts(id).Replica.Read(&g.Read) || g.Read.Next != 2 {
		t.Fatalf("read up to %d", g.Read.Next)
	}
	raised := *topic
	raised.Config.Durability = core.DurabilitySync
	n.Configure(id, &raised)
	if p.HighWatermark() != 1 {
		t.Fatalf("the high watermark is %d, want it lowered to 1", p.HighWatermark())
	}
	g.ReadDone(&g.Read)
	n.Turn()
	if at := p.Offsets.Table.Window("g"); at.High() > 2 || at.Leased() != 1 {
		t.Fatalf("high %d, %d leased", at.High(), at.Leased())
	}
	n.Held = false
	w.RunUntilIdle()
	shardtest.WantRecords(t, "after the sync", w.NewDeliveries(), shardtest.Records(1, 0, 2))
	if m.Memory.Responses != 0 {
		t.Errorf("%d bytes are held", m.Memory.Responses)
	}
}

// Corrupt records are marked dead with that reason, and the others are delivered. A busy disk is
// retried, and other errors are reported.
func TestQueueReadErrors(t *testing.T) {
	n, id := shardtest.NewQueue(t, 20)
	w := n.Worker(id, 1)
	w.Lease(0)
	m := n.Machines[0]
	fail := func(err *proto.Error) {
		m.Parts(id).Queue.FailRead("g", w.Name, 10, err)
		w.RunUntilIdle()
	}
	fail(&proto.Error{Code: proto.CodeCorruptRecord,
		Damage: &proto.DamagedRange{BaseOffset: 0, NextOffset: 5}})
	shardtest.WantRecords(t, "behind the damage", w.NewDeliveries(), shardtest.Records(1, 5, 15))
	w.WantState(0, 15, 5, 10, 0, 5)
	if d := w.Describe(); d.Blockers[0].Reason != "damaged" {
		t.Errorf("%+v", d.Blockers[0])
	}
	fail(&proto.Error{Code: proto.CodeOverloaded})
	shardtest.WantRecords(t, "the disk is busy", w.NewDeliveries(), nil)
	shardtest.WantRecords(t, "then", w.Wait(40*time.Millisecond), shardtest.Records(1, 15, 20))
	produceAndTake := w.Take(n.Ask(n.ProduceRequest(id,
		shardtest.BatchSpec{Records: 5, Producer: -1})))
	if len(produceAndTake) != 1 {
		t.Fatalf("%+v", produceAndTake)
	}
	w.Wait(40 * time.Millisecond)
	if m.Memory.Responses != 0 || len(w.Errors) != 0 {
		t.Errorf("%d bytes are held, told %v", m.Memory.Responses, w.Errors)
	}
	fail(&proto.Error{Code: proto.CodeStorageError})
	if len(w.Errors) != 1 || w.Errors[0].Code != proto.CodeStorageError || m.Memory.Responses != 0 {
		t.Errorf("told %v, %d bytes are held", w.Errors, m.Memory.Responses)
	}
}

// A client resends an unanswered extend to the new leader, where it can arrive before the LEASE.
func TestExtendKeepsAJobBeforeItsWorkerHasSubscribedAgain(t *testing.T) {
	for _, backoff := range []string{"0", "1s", "1h"} {
		n, id := shardtest.NewQueue(t, 0, "queue.backoff.ms", backoff, "queue.ack.timeout.ms", "10s")
		shardtest.ProduceN(n, id, 1, 1, 10)
		a, b := n.Worker(id, 1), n.Worker(id, 2)
		a.Lease(0)
		a.Credit(1)
		shardtest.PowerLoss(n)
		extend := shardtest.Outcome(proto.SettlementExtend, 1, 0, 1)
		a.MustSettle(extend)
		b.Lease(-1)
		queuetest.WantOffsets(t, "during the extension", append(b.Credit(1), b.Wait(9*time.Second)...))
		a.Lease(-1)
		a.MustSettle(extend)
		a.WantState(0, 1, 0, 1, 0, 0)

		a.Disconnect()
		if backoff != "0" { // the other worker would already have the job
			a.MustSettle(extend)
		}
		if got := len(b.NewDeliveries()) + len(b.Wait(11*time.Second)); (got == 0) != (backoff == "1h") {
			t.Errorf("with a backoff of %s, %d jobs were delivered after the extension", backoff, got)
		}
	}
}

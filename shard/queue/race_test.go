package queue_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// A worker unsubscribes from the partition before the group has started there. Its LEASE request
// still gets a response, and the group is started for the next worker.
func TestUnsubscribeBeforeTheGroupStarts(t *testing.T) {
	n, id := shardtest.NewQueue(t, 5)
	w := n.Worker(id, 1)
	lease := w.Request(mail.RequestLease)
	lease.Body = &mail.Lease{Group: "g", Member: w.Name, Owner: 1, Start: 0}
	n.Send(&lease)
	off := w.Request(mail.RequestUnlease)
	n.Send(&off)
	if others := w.RunUntilIdle(); len(others) != 1 || others[0].Err != nil {
		t.Fatalf("the LEASE is answered with %+v", others)
	}
	w.Lease(-1)
	shardtest.WantRecords(t, "begun", w.Credit(5), shardtest.Records(1, 0, 5))
}

// With queue.attempts=relaxed, deliveries are not written to the log. The attempt count of a record
// that fails permanently is therefore stored together with the failure.
func TestRelaxedDeadLetterReportsItsAttempts(t *testing.T) {
	for name, die := range map[string]func(w *shardtest.Worker){
		"nacked": func(w *shardtest.Worker) {
			w.MustSettle(shardtest.Outcome(proto.SettlementNack, 2, 0, 2))
		},
		"rejected": func(w *shardtest.Worker) {
			w.MustSettle(shardtest.Outcome(proto.SettlementReject, 2, 0, 2))
		},
		"timed out": func(w *shardtest.Worker) { w.Wait(time.Minute) },
	} {
		t.Run(name, func(t *testing.T) {
			n, id := shardtest.NewQueue(t, 5, "queue.attempts", "relaxed", "queue.max.deliveries",
				"2")
			w := n.Worker(id, 1)
			w.Lease(0)
			w.Credit(2)
			shardtest.WantRecords(t, "once more", append(w.Wait(time.Minute), w.Credit(2)...),
				shardtest.Records(2, 0, 2))
			die(w)
			shardtest.PowerLoss(n)
			d := w.Describe()
			if len(d.Blockers) < 2 || d.Dead != 2 || d.Blockers[0].Attempt != 2 ||
				d.Blockers[1].Attempt != 2 {
				t.Errorf("after the power cut: %+v", d)
			}
		})
	}
}

// A record counts as delayed until it is due, and not while it is leased again.
func TestDelayedJobsAreCountedOnce(t *testing.T) {
	n, id := shardtest.NewQueue(t, 5)
	w := n.Worker(id, 1)
	w.Lease(0)
	w.Credit(2)
	nack := shardtest.Outcome(proto.SettlementNack, 1, 0, 2)
	nack.DelayMs = 50
	w.MustSettle(nack)
	w.WantState(0, 2, 3, 0, 2, 0)
	w.Wait(100 * time.Millisecond)
	w.WantState(0, 2, 5, 0, 0, 0)
	shardtest.WantRecords(t, "again", w.Credit(1), []shardtest.Delivered{{Offset: 0, Attempt: 2}})
	w.WantState(0, 2, 4, 1, 0, 0)
}

// If a member leaves while its delivery is being read, a waiting member gets the records
// immediately.
func TestWorkerLeavesWhileItsRecordsAreRead(t *testing.T) {
	n, id := shardtest.NewQueue(t, 5)
	a, b := n.Worker(id, 1), n.Worker(id, 2)
	a.Lease(0)
	b.Lease(-1)
	m := n.Machines[0]
	g := m.Parts(id).Queue.Reserve("g", "m1", 5)
	credit := b.Request(mail.RequestLeaseCredit)
	credit.Records = 5
	n.Send(&credit)
	b.RunUntilIdle()
	shardtest.WantRecords(t, "while it is read", b.NewDeliveries(), nil)
	off := a.Request(mail.RequestUnlease)
	off.Partition = 0
	n.Owner(id).Receive(&off)
	n.RunUntilIdle()
	g.ReadDone(&g.Read)
	b.RunUntilIdle()
	shardtest.WantRecords(t, "then", b.NewDeliveries(), shardtest.Records(1, 0, 5))
}

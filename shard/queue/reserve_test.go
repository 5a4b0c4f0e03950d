package queue_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/queue"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func settleRequest(w *shardtest.Worker, t *mail.Transaction, ranges ...proto.SettledRange) mail.Request {
	r := w.Request(mail.RequestSettle)
	r.ID, r.Body = 5, &mail.Settle{Group: "g", Member: w.Name, Ranges: ranges, Transaction: t}
	return r
}

// tryHold acks jobs in the producer's transaction.
func tryHold(w *shardtest.Worker, p *shardtest.TransactionalProducer,
	ranges ...proto.SettledRange) *proto.Error {
	w.N.T.Helper()
	w.N.Send(new(settleRequest(w, p.Current(), ranges...)))
	responses := w.RunUntilIdle()
	if len(responses) != 1 {
		w.N.T.Fatalf("got %+v, want one response", responses)
	}
	return responses[0].Err
}

func mustHold(w *shardtest.Worker, p *shardtest.TransactionalProducer, ranges ...proto.SettledRange) {
	w.N.T.Helper()
	if err := tryHold(w, p, ranges...); err != nil {
		w.N.T.Fatal(err)
	}
}

// newHolder returns a producer, and a worker that has leased all five jobs of its queue.
func newHolder(t *testing.T, settings ...string) (*shardtest.Worker, *shardtest.TransactionalProducer) {
	n, id := shardtest.NewQueue(t, 5, settings...)
	w, p := n.Worker(id, 1), n.NewTransactionalProducer("p")
	w.Lease(0)
	queuetest.WantOffsets(t, "the first delivery", w.Credit(100), 0, 1, 2, 3, 4)
	return w, p
}

func wantIntents(t *testing.T, w *shardtest.Worker, want int) {
	t.Helper()
	if got := len(w.N.Owner(w.ID).Parts(w.ID).Offsets.Table.Intents("g")); got != want {
		t.Fatalf("the group has %d intents, want %d", got, want)
	}
}

func TestCommitAcknowledgesReservedJobs(t *testing.T) {
	for _, attempts := range []string{"durable", "relaxed"} {
		w, p := newHolder(t, "queue.attempts", attempts)
		mustHold(w, p, queuetest.Acks(1, 0, 2), queuetest.Acks(1, 3, 4))
		w.WantState(0, 5, 0, 5, 0, 0)
		shardtest.PowerLoss(w.N)
		w.Lease(-1)
		queuetest.WantOffsets(t, "after a restart", w.Credit(100), 2, 4)
		p.Commit()
		w.WantState(2, 5, 0, 2, 0, 0)
		if acked := w.N.Owner(w.ID).Parts(w.ID).Queues.Counts.Acked; acked != 3 {
			t.Errorf("%d jobs are counted as acked, want 3", acked)
		}
		shardtest.PowerLoss(w.N)
		w.Lease(-1)
		queuetest.WantOffsets(t, "after another restart", w.Credit(100), 2, 4)
	}
}

func TestReservedJobCannotBeLeasedOrChanged(t *testing.T) {
	w, p := newHolder(t, "queue.ack.timeout.ms", "1s")
	w.Ack(1, 1, 5)
	mustHold(w, p, queuetest.Acks(1, 0, 1))
	for _, r := range []proto.SettledRange{queuetest.Acks(1, 0, 1),
		shardtest.Outcome(proto.SettlementExtend, 1, 0, 1),
		shardtest.Outcome(proto.SettlementRetry, 0, 0, 1),
		shardtest.Outcome(proto.SettlementDiscard, 0, 0, 1)} {
		if results, err := w.TrySettle(r); err != nil || results[0].Settled != 0 {
			t.Errorf("%v: got %+v and %v, want no effect", r.Outcome, results, err)
		}
	}
	shardtest.WantCode(t, tryHold(w, w.N.NewTransactionalProducer("other"), queuetest.Acks(1, 0, 1)),
		proto.CodeLeaseLost)
	other := w.N.Worker(w.ID, 2)
	other.Lease(-1)
	other.Credit(10)
	w.Disconnect()
	queuetest.WantOffsets(t, "after a disconnect and the lease timeout", other.Wait(20*time.Second))
	if b := other.Describe().Blockers; len(b) != 1 || b[0].State != proto.QueueRecordStateLeased ||
		b[0].UntilMs != -1 || !strings.Contains(b[0].Reason, "transaction") {
		t.Errorf("the job is described as %+v, want in flight in a transaction", b)
	}
	if hold := w.N.Owner(w.ID).Parts(w.ID).Queue.RetentionHold(); hold != 0 {
		t.Errorf("retention may delete up to offset %d, want 0", hold)
	}
	shardtest.WantRecords(t, "after the transaction's timeout", other.Wait(41*time.Second),
		shardtest.Records(2, 0, 1))
}

func TestOnlyOneOfTwoSimultaneousTransactionsReservesAJob(t *testing.T) {
	w, p := newHolder(t)
	other := w.N.NewTransactionalProducer("other")
	w.N.Send(new(settleRequest(w, p.Current(), queuetest.Acks(1, 0, 1)))) // it is not in the log yet
	w.N.Send(new(settleRequest(w, other.Current(), queuetest.Acks(1, 0, 1))))
	responses := w.RunUntilIdle()
	if len(responses) != 2 || responses[1].Err != nil {
		t.Fatalf("got %+v, want an error and then a success", responses)
	}
	shardtest.WantCode(t, responses[0].Err, proto.CodeLeaseLost)
	wantIntents(t, w, 1)
}

func TestLostLeaseReservesNothing(t *testing.T) {
	w, p := newHolder(t)
	w.Ack(1, 3, 4)
	shardtest.WantCode(t, tryHold(w, p, queuetest.Acks(1, 0, 2), queuetest.Acks(1, 2, 4)), proto.CodeLeaseLost)
	shardtest.WantCode(t, tryHold(w, p, queuetest.Acks(2, 0, 2)), proto.CodeLeaseLost)
	shardtest.WantCode(t, tryHold(w, p, shardtest.Outcome(proto.SettlementNack, 1, 0, 2)),
		proto.CodeInvalidRequest)
	wantIntents(t, w, 0)
	w.Ack(1, 0, 3) // the leases are intact
}

func TestRetriedReservationSucceeds(t *testing.T) {
	w, p := newHolder(t)
	for range 2 {
		w.N.Send(new(settleRequest(w, p.Current(), queuetest.Acks(1, 0, 2))))
	}
	if responses := w.RunUntilIdle(); len(responses) != 2 || responses[0].Err != nil || responses[1].Err != nil {
		t.Fatalf("got %+v, want two successes", responses)
	}
	shardtest.PowerLoss(w.N)
	mustHold(w, p, queuetest.Acks(1, 0, 2))
	wantIntents(t, w, 1)
	mustHold(w, p, queuetest.Acks(1, 1, 5)) // the other leases were lost, but nobody else has the jobs
	p.Commit()
	w.WantState(5, 5, 0, 0, 0, 0)
}

func TestReservationInAnEndedTransactionReleasesTheJob(t *testing.T) {
	w, p := newHolder(t)
	ended := *p
	p.Produce(w.N.Create("out", 1).Partitions[0].ID, 1)
	p.Abort()
	shardtest.WantCode(t, tryHold(w, &ended, queuetest.Acks(1, 0, 1)), proto.CodeInvalidProducerEpoch)
	shardtest.WantRecords(t, "redelivered", w.NewDeliveries(), shardtest.Records(2, 0, 1))
}

func TestAbortsUseUpAttempts(t *testing.T) {
	for _, attempts := range []string{"durable", "relaxed"} {
		for _, restart := range []bool{false, true} {
			w, p := newHolder(t, "queue.backoff.ms", "3s", "queue.attempts", attempts)
			w.Ack(1, 1, 5)
			for attempt := uint32(1); attempt <= 3; attempt++ {
				mustHold(w, p, queuetest.Acks(attempt, 0, 1))
				if p.Abort(); restart {
					shardtest.PowerLoss(w.N)
					w.Lease(-1)
					w.Credit(10)
				}
				queuetest.WantOffsets(t, "during the backoff", w.Wait(time.Second))
				if got := w.Wait(20 * time.Second); attempt < 3 {
					shardtest.WantRecords(t, "after the backoff", got, shardtest.Records(attempt+1, 0, 1))
				}
			}
			if restart {
				queuetest.WantOffsets(t, "after the last attempt", w.Wait(queue.FinalAttemptGrace))
			}
			if d := w.Describe(); d.Dead != 1 || d.Leased != 0 {
				t.Fatalf("got %+v, want one dead job", d)
			}
		}
	}
}

func TestWorkerReportsAnOutcomeAfterAnAbort(t *testing.T) {
	w, p := newHolder(t, "queue.backoff.ms", "3s")
	mustHold(w, p, queuetest.Acks(1, 0, 3))
	reject := shardtest.Outcome(proto.SettlementReject, 1, 0, 1)
	w.N.Send(new(settleRequest(w, nil, reject)))
	if responses := w.RunUntilIdle(); len(responses) > 0 {
		t.Fatalf("got %+v, want the request to wait for the marker", responses)
	}
	p.Abort()
	if responses := w.RunUntilIdle(); len(responses) != 1 ||
		responses[0].Body.(*proto.SettleResponse).Ranges[0].Dead != 1 {
		t.Fatalf("got %+v, want one dead job", responses)
	}
	w.Ack(1, 1, 2)
	mustHold(w, p, queuetest.Acks(1, 2, 3))

	w.N.Send(new(settleRequest(w, nil, shardtest.Outcome(proto.SettlementNack, 1, 2, 3))))
	w.RunUntilIdle()
	w.N.Clock.Advance(3 * time.Second)
	responses := w.RunUntilIdle()
	if len(responses) != 1 {
		t.Fatalf("got %+v, want the nack's response after a short wait", responses)
	}
	shardtest.WantCode(t, &responses[0].Body.(*proto.SettleResponse).Ranges[0].Error, proto.CodeLeaseLost)
}

func TestReservedJobKeepsItsKeyLocked(t *testing.T) {
	for _, priorities := range []string{"1", "2"} {
		n, id := shardtest.NewQueue(t, 0, "queue.priorities", priorities, "queue.window.max", "100")
		alter(n, "order=key")
		queuetest.Produce(n, id, proto.CodecNone, "aa"+strings.Repeat(".", 500))
		w, p := n.Worker(id, 1), n.NewTransactionalProducer("p")
		w.Lease(0)
		queuetest.WantOffsets(t, "the first job", w.Credit(1), 0)
		mustHold(w, p, queuetest.Acks(1, 0, 1))
		finished := 0 // more than a window, so the window is compacted
		for got := w.Credit(1000); len(got) > 0; got = w.NewDeliveries() {
			w.Ack(1, got[0].Offset, got[len(got)-1].Offset+1)
			finished += len(got)
		}
		if finished != 500 {
			t.Fatalf("%d jobs were delivered, want the 500 without a key", finished)
		}
		shardtest.PowerLoss(n)
		w.Lease(-1)
		queuetest.WantOffsets(t, "after a restart", w.Credit(10))
		p.Commit()
		queuetest.WantOffsets(t, "after the commit", w.Wait(0), 1)
	}
}

func TestReservationCoversSeveralPriorities(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "queue.priorities", "2")
	queuetest.Produce(n, id, proto.CodecNone, ".1.1")
	w, p := n.Worker(id, 1), n.NewTransactionalProducer("p")
	w.Lease(0)
	queuetest.WantOffsets(t, "the jobs", w.Credit(10), 1, 3, 0, 2)
	mustHold(w, p, queuetest.Acks(1, 0, 4))
	mustHold(w, p, queuetest.Acks(1, 0, 4))
	p.Commit()
	w.WantState(4, 4, 0, 0, 0, 0)
}

func TestReservedJobCountsTowardTheConcurrencyLimit(t *testing.T) {
	m := newTeam(t, "max.in.flight=1")
	p := m.NewTransactionalProducer("p")
	deliveries := func() (jobs int, to *shardtest.Worker) {
		m.pass(time.Second)
		for _, w := range m.workers {
			if got := w.NewDeliveries(); len(got) > 0 {
				jobs, to = jobs+len(got), w
			}
		}
		return jobs, to
	}
	jobs, w := deliveries()
	if jobs != 1 {
		t.Fatalf("%d jobs were delivered, want 1", jobs)
	}
	mustHold(w, p, queuetest.Acks(1, 0, 1))
	if jobs, _ := deliveries(); jobs != 0 {
		t.Fatalf("%d jobs were delivered while one is held, want none", jobs)
	}
	p.Commit()
	if jobs, _ := deliveries(); jobs != 1 {
		t.Fatalf("%d jobs were delivered after the commit, want 1", jobs)
	}
}

func TestResetWaitsForReservedJobs(t *testing.T) {
	w, p := newHolder(t)
	mustHold(w, p, queuetest.Acks(1, 0, 5))
	if got := w.Take(w.N.Ask(mail.Request{Kind: mail.RequestGroupOffset, Partition: w.ID, LeaderEpoch: -1,
		Body: &mail.CommittedOffset{Op: mail.OffsetSeek, Group: "g", Owner: 1, Offset: 0}})); len(got) > 0 {
		t.Fatalf("got %+v, want the reset to wait", got)
	}
	wantIntents(t, w, 1)
	p.Commit()
	queuetest.WantOffsets(t, "after the commit and the reset", w.Wait(0), 0, 1, 2, 3, 4)
	shardtest.PowerLoss(w.N)
	w.WantState(0, 5, 5, 0, 0, 0)
}

func TestTrimRemovesReservedJobs(t *testing.T) {
	w, p := newHolder(t)
	mustHold(w, p, queuetest.Acks(1, 0, 4))
	if a := w.N.One(mail.Request{Kind: mail.RequestTrim, Partition: w.ID, LeaderEpoch: -1, Offset: 2}); a.Err != nil {
		t.Fatal(a.Err)
	}
	p.Abort()
	shardtest.WantRecords(t, "after the abort", w.Wait(0), shardtest.Records(2, 2, 4))
}

func TestLostWriteOfAReservationKeepsTheLease(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "a lost write ends the leadership in a cluster")
	w, p := newHolder(t)
	mustHold(w, p, queuetest.Acks(1, 0, 2))
	for _, a := range w.Take(w.N.LoseWrite(w.ID, settleRequest(w, p.Current(), queuetest.Acks(1, 2, 5)))) {
		shardtest.WantCode(t, a.Err, proto.CodeStorageError)
	}
	wantIntents(t, w, 1)
	w.WantState(0, 5, 0, 5, 0, 0)
	mustHold(w, p, queuetest.Acks(1, 0, 5))
	p.Commit()
	w.WantState(5, 5, 0, 0, 0, 0)
}

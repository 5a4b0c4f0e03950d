package queue_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// A seek restarts the group at its offset and ends the leases of members from earlier epochs.
// Nothing else can move a queue group's offset.
func TestQueueSeek(t *testing.T) {
	n, id := shardtest.NewQueue(t, 20)
	w := n.Worker(id, 1)
	w.Lease(10)
	shardtest.WantRecords(t, "first", w.Credit(5), shardtest.Records(1, 10, 15))
	for _, op := range []mail.OffsetOp{mail.OffsetCommit, mail.OffsetOwn} {
		if _, err := n.CommittedOffset(id, mail.CommittedOffset{Op: op, Group: "g", Owner: 3,
			Offset: 12}); err == nil || err.Code != proto.CodeGroupKindMismatch {
			t.Errorf("op %d: %v", op, err)
		}
	}
	if a := w.Take(n.Ask(mail.Request{Kind: mail.RequestGroupOffset, Partition: id, LeaderEpoch: -1,
		Body: &mail.CommittedOffset{Op: mail.OffsetSeek, Group: "g", Owner: 3,
			Offset: 2}})); len(a) != 1 || a[0].Err != nil {
		t.Fatalf("%+v", a)
	}
	if len(w.Errors) != 1 || w.Errors[0].Code != proto.CodeStaleEpoch {
		t.Fatalf("told %v", w.Errors)
	}
	if results, _ := w.TrySettle(shardtest.Outcome(proto.SettlementAck, 1, 10,
		15)); results[0].Settled != 0 {
		t.Fatalf("%+v", results)
	}
	if err := w.TryLease(2, -1); err == nil || err.Code != proto.CodeStaleEpoch {
		t.Fatalf("%v", err)
	}
	shardtest.PowerLoss(n)
	if err := w.TryLease(3, -1); err != nil {
		t.Fatal(err)
	}
	shardtest.WantRecords(t, "after the seek", w.Credit(9), shardtest.Records(1, 2, 11))
	// A group whose offset was set before its first lease starts there.
	n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetSeek, Group: "h", Owner: 1, Offset: 4})
	r := w.Request(mail.RequestLease)
	r.ID, r.Body = 78, &mail.Lease{Group: "h", Member: "x", Owner: 2, Start: -1}
	if a := n.Ask(r)[0]; a.Err != nil || a.Kind != mail.ResponseLease || a.Offset != 4 {
		t.Fatalf("%+v", a)
	}
}

// A seek replaces the group's window. Leases and acks that are still being written at that moment
// have no effect on the new window.
func TestSeekIgnoresLeasesAndAcksInFlight(t *testing.T) {
	n, id := shardtest.NewQueue(t, 20)
	a, b := n.Worker(id, 1), n.Worker(id, 2)
	a.Lease(10)
	if err := b.TryLease(9, -1); err != nil {
		t.Fatal(err)
	}
	a.Credit(5)
	a.NewDeliveries()
	n.Held = true
	seek := mail.Request{Kind: mail.RequestGroupOffset, Partition: id, LeaderEpoch: -1,
		Body: &mail.CommittedOffset{Op: mail.OffsetSeek, Group: "g", Owner: 9, Offset: 12}}
	n.Send(&seek)
	n.Turn()
	settle := a.Request(mail.RequestSettle)
	settle.ID, settle.Body = 5, &mail.Settle{Group: "g", Member: "m1",
		Ranges: []proto.SettledRange{shardtest.Outcome(proto.SettlementAck, 1, 10, 15)}}
	n.Send(&settle)
	b.Credit(3) // claims 15 to 17 of the old window
	n.Held = false
	others := b.Take(a.RunUntilIdle())
	b.RunUntilIdle()
	settled := false
	for _, o := range others {
		if o.Kind == mail.ResponseSettle {
			settled = true
			if r := o.Body.(*proto.SettleResponse).Ranges[0]; r.Settled != 0 ||
				r.Error.Code != proto.CodeLeaseLost {
				t.Errorf("settled %+v", r)
			}
		}
	}
	if !settled {
		t.Errorf("answers %+v", others)
	}
	shardtest.WantRecords(t, "b has the window that the seek began", b.NewDeliveries(),
		shardtest.Records(1, 12, 15))
	b.WantState(12, 15, 5, 3, 0, 0)
	shardtest.PowerLoss(n)
	b.WantState(12, 15, 8, 0, 0, 0)
}

// Acks that are still waiting to be put into a log entry when a seek takes effect are discarded
// too.
func TestSeekWithPendingRequests(t *testing.T) {
	n, id := shardtest.NewQueue(t, 20)
	a := n.Worker(id, 1)
	a.Lease(10)
	a.Credit(5)
	n.Held = true
	settle := func(id uint64, base, next int64) {
		r := a.Request(mail.RequestSettle)
		r.ID, r.Body = id, &mail.Settle{Group: "g", Member: "m1",
			Ranges: []proto.SettledRange{shardtest.Outcome(proto.SettlementAck, 1, base, next)}}
		n.Send(&r)
		n.Turn()
	}
	settle(101, 10, 11)
	settle(103, 11, 12) // in the same frame as the seek, after it
	seek := mail.Request{Kind: mail.RequestGroupOffset, Partition: id, LeaderEpoch: -1,
		Body: &mail.CommittedOffset{Op: mail.OffsetSeek, Group: "g", Owner: 9, Offset: 12}}
	n.Send(&seek)
	n.Turn()
	settle(102, 12, 14)
	n.Held = false
	settled := map[uint64]uint32{}
	for _, o := range a.RunUntilIdle() {
		if o.Kind == mail.ResponseSettle {
			settled[o.ID] = o.Body.(*proto.SettleResponse).Ranges[0].Settled
		}
	}
	if len(settled) != 3 || settled[101] != 1 || settled[102] != 0 || settled[103] != 0 {
		t.Errorf("settled %v", settled)
	}
	a.WantState(12, 12, 8, 0, 0, 0)
}

func TestASeekKeepsFailedJobs(t *testing.T) {
	queuetest.EachQueueKind(t, func(t *testing.T, settings ...string) {
		n, id := shardtest.NewQueue(t, 10, settings...)
		w := n.Worker(id, 1)
		w.Lease(0)
		w.Credit(10)
		w.MustSettle(shardtest.Outcome(proto.SettlementReject, 1, 3, 4))
		seek := func(offset int64) *proto.Error {
			_, err := n.CommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetSeek, Group: "g", Owner: 2, Offset: offset, KeepFailed: true})
			return err
		}
		wantRefusal := func(when string) {
			t.Helper()
			if err := seek(4); err == nil || err.Code != proto.CodeInvalidRequest || queuetest.QueueMetrics(n, id).DeadNow != 1 {
				t.Fatalf("%s: a seek past the dead job returned %v, want INVALID_REQUEST and no change", when, err)
			}
		}
		wantRefusal("among running jobs")
		w.Ack(1, 0, 3)
		w.Ack(1, 4, 10)
		wantRefusal("below the window")
		shardtest.PowerLoss(n)
		wantRefusal("after a power loss")
		if err := seek(3); err != nil {
			t.Fatalf("a seek that runs the dead job again returned %v", err)
		}
	})
}

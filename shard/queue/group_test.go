package queue_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// A deleted or expired group loses its window, and its members get an error.
func TestForgottenQueue(t *testing.T) {
	n, id := shardtest.NewQueue(t, 10)
	w := n.Worker(id, 1)
	w.Lease(0)
	w.Credit(2)
	w.NewDeliveries()
	m := n.Machines[0]
	n.Held = true
	m.Message(shardtest.WithOwnerEpoch(1<<40, &mail.Message{Kind: mail.MessageDeleteOffsets,
		From: m.Address(), RequestID: 1, Group: "g"}))
	n.Turn()
	settle := w.Request(mail.RequestSettle)
	settle.ID, settle.Body = 5, &mail.Settle{Group: "g", Member: "m1",
		Ranges: []proto.SettledRange{shardtest.Outcome(proto.SettlementAck, 1, 0, 1)}}
	n.Send(&settle)
	n.Turn()
	n.Held = false
	others := w.RunUntilIdle()
	if len(others) != 1 || others[0].Body.(*proto.SettleResponse).Ranges[0].Error.Code != proto.CodeLeaseLost {
		t.Errorf("%+v", others)
	}
	if len(w.Errors) != 1 || w.Errors[0].Code != proto.CodeUnknownGroup {
		t.Errorf("told %v", w.Errors)
	}
	if cs, qs := m.Parts(id).Offsets, m.Parts(id).Queue; len(qs.ByName()) != 0 ||
		len(qs.List()) != 0 || cs.Table.Groups() != 0 || *qs.Settles() != 0 {
		t.Errorf("left: %d, %d, %d groups, %d settles", len(qs.ByName()), len(qs.List()),
			cs.Table.Groups(), *qs.Settles())
	}
	if _, err := w.TrySettle(shardtest.Outcome(proto.SettlementAck, 1, 0, 1)); err == nil ||
		err.Code != proto.CodeUnknownGroup {
		t.Errorf("%v", err)
	}
	w.Lease(6)
	shardtest.WantRecords(t, "begun anew", w.Credit(9), shardtest.Records(1, 6, 10))
}

// Members get an error when the topic is deleted or the broker stops.
func TestQueueEndsWithItsPartition(t *testing.T) {
	for _, way := range []string{"delete", "stop"} {
		n, id := shardtest.NewQueue(t, 10)
		w := n.Worker(id, 1)
		w.Full = true
		w.Lease(0)
		w.Credit(2)
		m := n.Machines[0]
		code := proto.CodeUnknownTopic
		if way == "delete" {
			w.Take(n.Ask(mail.Request{Kind: mail.RequestAdmin,
				Body: &proto.DeleteTopicRequest{Name: "jobs"}}))
			w.RunUntilIdle()
		} else {
			code = proto.CodeShuttingDown
			n.Stop()
			w.Take(n.Responses())
		}
		if len(w.Errors) != 1 || w.Errors[0].Code != code {
			t.Errorf("%s: told %v", way, w.Errors)
		}
		for _, p := range w.Kept {
			m.Receive(&mail.Request{Kind: mail.RequestReturn, Batches: p})
		}
		m.Receive(&mail.Request{Kind: mail.RequestDisconnect, Conn: w.Conn})
		if m.ConnectionCount() != 0 || m.Memory.Responses != 0 {
			t.Errorf("%s: %d peers, %d bytes are held", way, m.ConnectionCount(), m.Memory.Responses)
		}
	}
}

// A lost write fails the outcomes in flight and ends the subscription, but not the leases.
func TestQueueRollsBackAfterALostWrite(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "after a failed write, a cluster elects a new leader instead")
	n, id := shardtest.NewQueue(t, 10)
	w := n.Worker(id, 1)
	w.Lease(0)
	shardtest.WantRecords(t, "first", w.Credit(2), shardtest.Records(1, 0, 2))
	settle := w.Request(mail.RequestSettle)
	settle.ID, settle.Body = 5, &mail.Settle{Group: "g", Member: "m1",
		Ranges: []proto.SettledRange{shardtest.Outcome(proto.SettlementAck, 1, 0, 1)}}
	credit := w.Request(mail.RequestLeaseCredit)
	credit.Records = 2
	responses := w.Take(n.LoseWrite(id, credit, settle))
	if len(responses) != 1 || len(w.Errors) != 1 {
		t.Fatalf("the ack gets %+v and the subscription %v, want one error each", responses, w.Errors)
	}
	shardtest.WantCode(t, responses[0].Err, proto.CodeStorageError)
	shardtest.WantCode(t, w.Errors[0], proto.CodeStorageError)
	w.Lease(0)
	w.RunUntilIdle()
	shardtest.WantRecords(t, "after the lost write", w.NewDeliveries(), shardtest.Records(1, 2, 4))
	w.Ack(1, 0, 1)
	w.Ack(1, 2, 4)
	shardtest.WantRecords(t, "more", w.Credit(10), shardtest.Records(1, 4, 10))
	shardtest.WantRecords(t, "during the lease", w.Wait(25*time.Second), nil)
	shardtest.WantRecords(t, "after the lease", w.Wait(3*time.Second), shardtest.Records(2, 1, 2))
	shardtest.PowerLoss(n)
	w.WantState(1, 10, 7, 0, 0, 0)
}

// A LEASE that arrives after its group was deleted leaves no state, and the cleanup does not affect
// a new group with the same name.
func TestLeaseAfterItsGroupWasDeleted(t *testing.T) {
	n, id := shardtest.NewQueue(t, 5)
	w := n.Worker(id, 1)
	w.Lease(0) // there is no coordinator to ask, so it stays
	m := n.Machines[0]
	m.Message(shardtest.WithOwnerEpoch(0, &mail.Message{Kind: mail.MessageDeleteOffsets,
		From: m.Address(), RequestID: 1, Epoch: n.View.Epoch(), Group: "g"}))
	w.RunUntilIdle()
	w.WantState(0, 0, 5, 0, 0, 0)
	shardtest.PowerLoss(n)
	m = n.Machines[0]
	m.Message(shardtest.WithOwnerEpoch(0, &mail.Message{Kind: mail.MessageDeleteOffsets,
		From: m.Address(), RequestID: 1, Epoch: n.View.Epoch(), Group: "g"}))
	w.RunUntilIdle()
	w.WantState(0, 0, 5, 0, 0, 0)
	m.Message(shardtest.WithOwnerEpoch(1, &mail.Message{Kind: mail.MessageDeleteOffsets,
		From: m.Address(), RequestID: 1, Epoch: n.View.Epoch(), Group: "g"}))
	w.RunUntilIdle()
	n.Groups()
	w.Lease(0)
	if n.RunUntilIdle(); len(w.Errors) != 1 || w.Errors[0].Code != proto.CodeUnknownGroup ||
		n.Machines[0].Parts(id).Offsets.Table.Groups() != 0 {
		t.Errorf("told %v, %d groups", w.Errors, n.Machines[0].Parts(id).Offsets.Table.Groups())
	}
}

// Deleted groups leave no state.
func TestShortLivedQueues(t *testing.T) {
	n, id := shardtest.NewQueue(t, 5)
	m := n.Machines[0]
	for round := range 3 {
		for g := range core.QueuesPerPartitionMax + 1 {
			r := mail.Request{Kind: mail.RequestLease, Conn: mail.ConnRef{Slot: 1},
				ID: uint64(1000*round + g%100 + 1), Partition: id, LeaderEpoch: -1,
				Received: n.Clock.Monotonic(),
				Body:     &mail.Lease{Group: fmt.Sprint("g", round, "-", g), Member: "m", Owner: 1}}
			r.Conn.Slot = uint32(g)
			m.Receive(&r)
			if g%100 == 0 {
				n.RunUntilIdle()
			}
		}
		n.RunUntilIdle()
		rejected := 0
		for _, a := range n.Responses() {
			if a.Err != nil && a.Err.Code == proto.CodeGroupFull &&
				a.Err.Limit == core.QueuesPerPartitionMax {
				rejected++
			} else if a.Err != nil {
				t.Fatal(a.Err)
			}
		}
		if rejected != 1 {
			t.Errorf("%d groups were refused", rejected)
		}
		for g := range core.QueuesPerPartitionMax + 1 {
			m.Receive(&mail.Request{Kind: mail.RequestDisconnect,
				Conn: mail.ConnRef{Slot: uint32(g)}})
			m.Message(shardtest.WithOwnerEpoch(1<<40, &mail.Message{Kind: mail.MessageDeleteOffsets,
				From: m.Address(), RequestID: uint64(g + 1), Group: fmt.Sprint("g", round, "-", g)}))
		}
		n.RunUntilIdle()
		n.Responses()
		cs, qs := m.Parts(id).Offsets, m.Parts(id).Queue
		if len(qs.ByName()) != 0 || len(qs.List()) != 0 || cs.Table.Queues() != 0 ||
			cs.Table.Groups() != 0 || cs.WindowGrowth != 0 || cs.Growth != 0 || m.ConnectionCount() != 0 {
			t.Fatalf("left: %d, %d, %d windows, %d groups, %d and %d bytes reckoned, %d peers",
				len(qs.ByName()), len(qs.List()), cs.Table.Queues(), cs.Table.Groups(), cs.WindowGrowth,
				cs.Growth, m.ConnectionCount())
		}
	}
}

package shard_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// A queue group's delivery state is saved in the partition's state file, so it outlives the
// segments that held its log entries.
func TestQueueStateFile(t *testing.T) {
	n, id := shardtest.NewQueue(t, 20)
	w := n.Worker(id, 1)
	w.Lease(0)
	w.Credit(10)
	w.Ack(1, 3, 6)
	reject := shardtest.Outcome(proto.SettlementReject, 1, 7, 8)
	reject.Reason = "why"
	w.MustSettle(reject)
	state := n.Machines[0].CommittedState(id)
	if again, err := shard.RestoreState(state); err != nil || !bytes.Equal(again, state) {
		t.Errorf("%x is restored as %x: %v", state, again, err)
	}
	if _, err := shard.RestoreState(state[:len(state)-1]); err == nil {
		t.Error("a truncated state was accepted")
	}
	n.Held = true
	settle := w.Request(mail.RequestSettle)
	settle.ID, settle.Body = 5, &mail.Settle{Group: "g", Member: "m1",
		Ranges: []proto.SettledRange{shardtest.Outcome(proto.SettlementAck, 1, 0, 1)}}
	n.Send(&settle)
	n.Turn()
	if !bytes.Equal(n.Machines[0].CommittedState(id), state) {
		t.Error("the committed state has an ack that is not durable")
	}
	n.Held = false
	if w.RunUntilIdle(); bytes.Equal(n.Machines[0].CommittedState(id), state) {
		t.Error("the committed state lacks a durable ack")
	}
}

// A state file is written only after the last log entry that it covers has been applied. That never
// happens once the log is deleted, so the deletion must not wait for the file.
func TestDeletionDoesNotWaitForAStateFile(t *testing.T) {
	n := shardtest.NewWithStore(t, segment.Options{StateBytes: 1})
	id := n.Create("t", 1).Partitions[0].ID
	large := shardtest.BatchSpec{Records: 1, Value: 700 << 10, Producer: -1}
	n.One(n.ProduceRequest(id, large))
	n.Clock.Advance(time.Second)
	n.RunUntilIdle()
	n.Held = true
	n.Ask(n.ProduceRequest(id, large))
	n.Drop(id)
	n.Held = false
	n.Stop()
}

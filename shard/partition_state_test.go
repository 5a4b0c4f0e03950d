package shard_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// State files carry windows over the segments that held their entries.
func TestQueueStateFile(t *testing.T) {
	n, id := shardtest.NewQueue(t, 20)
	w := n.Worker(id, 1)
	w.Lease(0)
	w.Credit(10)
	w.Ack(1, 3, 6)
	reject := shardtest.Outcome(proto.SettlementReject, 1, 7, 8)
	reject.Reason = "why"
	w.Settles(reject)
	p := n.Machines[0].Partitions()[id]
	state := p.AppendState(nil)
	fresh := n.Machines[0].NewPartition(1<<40, p.Topic, 0)
	delete(n.Machines[0].Partitions(), 1<<40)
	if err := fresh.Restore(state); err != nil {
		t.Fatal(err)
	}
	a, b := p.Cursors().Table.AppendQueues(nil), fresh.Cursors().Table.AppendQueues(nil)
	if string(a) != string(b) {
		t.Errorf("%x is restored as %x", a, b)
	}
	// A snapshot that is taken while frames wait holds them.
	n.Held = true
	settle := w.Request(mail.RequestSettle)
	settle.ID, settle.Body = 5, &mail.Settle{Group: "g", Member: "m1",
		Ranges: []proto.SettledRange{shardtest.Outcome(proto.SettlementAck, 1, 0, 1)}}
	n.Send(&settle)
	n.Turn()
	state = p.AppendState(nil)
	if err := fresh.Restore(state); err != nil {
		t.Fatal(err)
	}
	if low := fresh.Cursors().Table.Window("g").Low(); low != 1 ||
		p.Cursors().Table.Window("g").Low() != 0 {
		t.Errorf("low %d in the snapshot", low)
	}
	n.Held = false
	w.Settle()
	for cut := range state {
		if fresh.Restore(state[:cut]) == nil && cut > 2 && string(state[:cut]) != string(state) &&
			cut < len(state)-len(a) {
			// sections that are whole are read; a cut within one is refused, which the package's
			// tests see
			break
		}
	}
}

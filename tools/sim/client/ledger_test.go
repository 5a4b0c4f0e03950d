package client

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// ledgerOf returns the ledger of one partition, without a broker.
func ledgerOf(level proto.Durability) (*world.World, *LedgerLog) {
	c := NewCluster(world.New(1, 1))
	c.Plan.DiskFaults, c.Plan.FullDisk = false, false
	t := c.NewTopic()
	t.Level = level
	return c.World, c.NewLedger().Track(t).Logs[0]
}

func (p *LedgerLog) acks(number, base int64, level proto.Durability) {
	a := &Batch{Number: number, Span: 1, sends: 1, Producer: -1}
	p.acked(a, &proto.ProduceResponse{BaseOffset: base, Durability: level})
}

// What is durable below an acknowledgement is what stood there in that life of the
// broker. What a weaker topic had there before, and may have lost by then, is not.
func TestLedgerOfRecordsLostInACrash(t *testing.T) {
	for name, c := range map[string]struct {
		level proto.Durability
		do    func(w *world.World, p *LedgerLog)
		right bool
	}{
		"lost by a kill, and stored anew below a durable record": {proto.DurabilityNone,
			func(w *world.World, p *LedgerLog) {
				p.acks(1, 0, proto.DurabilityNone)
				w.Exited(world.ExitCrash)
				p.acks(3, 1, proto.DurabilitySync) // the response to what is at 0 comes later
				p.acks(2, 0, proto.DurabilitySync)
			}, true},
		"durable before the kill": {proto.DurabilityNone, func(w *world.World, p *LedgerLog) {
			p.acks(1, 0, proto.DurabilityNone)
			p.acks(3, 1, proto.DurabilitySync)
			w.Exited(world.ExitCrash)
			p.acks(2, 0, proto.DurabilitySync)
		}, false},
		"durable before two kills": {proto.DurabilityNone, func(w *world.World, p *LedgerLog) {
			p.acks(1, 0, proto.DurabilityNone)
			p.acks(3, 1, proto.DurabilitySync)
			w.Exited(world.ExitCrash)
			w.Exited(world.ExitPowerLoss)
			p.acks(4, 2, proto.DurabilitySync)
			p.acks(2, 0, proto.DurabilitySync)
		}, false},
		"in one life": {proto.DurabilityNone, func(w *world.World, p *LedgerLog) {
			p.acks(1, 0, proto.DurabilityNone)
			p.acks(2, 0, proto.DurabilityNone)
		}, false},
		"of a topic that was always durable": {proto.DurabilitySync, func(w *world.World, p *LedgerLog) {
			p.acks(1, 0, proto.DurabilitySync)
			w.Exited(world.ExitPowerLoss)
			p.acks(2, 0, proto.DurabilitySync)
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			w, p := ledgerOf(c.level)
			if c.do(w, p); (w.Failed == nil) != c.right {
				t.Fatalf("the ledger says: %v", w.Failed)
			}
		})
	}
}

// A reader of an epoch is told right that the log was cut where a weaker topic lost what it has
// read, also while nobody outside knows what is durable there now; what was durable before is never
// cut.
func TestLedgerOfTruncationSeenByAReader(t *testing.T) {
	w, p := ledgerOf(proto.DurabilityNone)
	p.acks(1, 0, proto.DurabilitySync)
	p.acks(2, 1, proto.DurabilityNone)
	for _, e := range p.Entries {
		e.epoch = 2
	}
	w.Exited(world.ExitPowerLoss)
	p.acks(4, 2, proto.DurabilitySync) // the response to what is at 1 comes later
	if kept := p.keptOf(2, p.firmEnd); kept != 1 {
		t.Errorf("what epoch 2 has read is kept up to %d, not 1", kept)
	}

	// The same records may have been stored anew at the same place, in a later epoch.
	w, p = ledgerOf(proto.DurabilityNone)
	p.acks(1, 0, proto.DurabilityNone)
	p.Entries[0].epoch = 2
	w.Exited(world.ExitPowerLoss)
	p.acked(p.Entries[0].Attempt, &proto.ProduceResponse{Durability: proto.DurabilitySync})
	if kept := p.keptOf(2, p.firmEnd); kept != 0 {
		t.Errorf("what epoch 2 has read is kept up to %d: it was lost, and acknowledged in another one",
			kept)
	}
}

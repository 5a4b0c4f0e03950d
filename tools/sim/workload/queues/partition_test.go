package queues

import (
	"math"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// fixture is a queue group and its members, without a broker.
type fixture struct {
	world     *Run
	partition *partitionState
	members   []*queueMember
	content   *client.Batch
}

func newFixture(rules client.QueueRules) *fixture {
	w := New(client.NewCluster(world.New(1, 1)).NewLedger(), false)
	w.Plan.DiskFaults, w.Plan.FullDisk = false, false
	t := w.NewTopic()
	t.Resize(1)
	l := w.Track(t).Logs[0]
	l.Topic.Queue, l.Topic.Created = &rules, true
	w.Nodes[0].State, w.Nodes[0].Life = world.NodeUp, 1
	c := &queueGroup{world: w, name: "q", byLog: map[*client.LedgerLog]*partitionState{}}

	w.Plan.ClockJumps, w.Plan.ClockWrong = false, false
	r := &fixture{world: w, partition: c.of(l), content: &client.Batch{Number: 1, Span: 10}}
	for _, id := range []string{"a", "b"} {
		m := &queueMember{world: w, group: c, id: id, as: id,
			conn: &client.Conn{World: w.World, Node: w.Nodes[0]}}
		r.members = append(r.members, m)
		r.dial(m)
	}
	return r
}

func (r *fixture) dial(m *queueMember) {
	m.conn.Wire = &world.Wire{Life: r.world.Nodes[0].Life}
}

func (r *fixture) wait(nanos int64) { r.world.Clock.Elapsed += nanos }

// restart ends the process and begins another.
func (r *fixture) restart() {
	r.wait(1e6)
	r.world.Nodes[0].Life++
	for _, m := range r.members {
		r.dial(m)
	}
}

// gets is a delivery of record 3 with a lease of a second, just granted.
func (r *fixture) gets(member int, attempt uint32) *delivery {
	r.wait(1e6)
	now := r.world.Clock.Elapsed
	return r.partition.delivered(r.members[member], 3, r.content, attempt, now, 1e9)
}

// sends is an outcome on its way.
func (r *fixture) sends(d *delivery, settled proto.Settlement, delay int64) *settling {
	r.wait(1e6)
	o := &settling{deliveries: []*delivery{d}, settled: settled, delay: delay,
		life: r.world.Nodes[0].Life}
	o.sends(r.world.Clock.Elapsed)
	r.wait(1e6)
	return o
}

// settles is an outcome that takes effect.
func (r *fixture) settles(d *delivery, settled proto.Settlement, delay int64) {
	r.sends(d, settled, delay).responded(1, false)
}

const (
	ack     = proto.SettlementAck
	nack    = proto.SettlementNack
	reject  = proto.SettlementReject
	extend  = proto.SettlementExtend
	release = proto.SettlementRelease
)

// Each rule of a stand bites, and lets what is right go by.
func TestJobModelDetectsViolations(t *testing.T) {
	const second = int64(1e9)
	for name, c := range map[string]struct {
		right bool
		rules client.QueueRules
		do    func(r *fixture)
	}{
		"delivered, acked": {true, client.QueueRules{Limit: 3},
			func(r *fixture) { r.settles(r.gets(0, 1), ack, 0) }},
		"delivered again after its ack": {false, client.QueueRules{Limit: 3},
			func(r *fixture) { r.settles(r.gets(0, 1), ack, 0); r.gets(1, 2) }},
		"again after its ack and a restart": {false, client.QueueRules{Limit: 3, Relaxed: true},
			func(r *fixture) { r.settles(r.gets(0, 1), ack, 0); r.restart(); r.gets(1, 1) }},
		"again after its rejection": {false, client.QueueRules{Limit: 3},
			func(r *fixture) { r.settles(r.gets(0, 1), reject, 0); r.gets(1, 2) }},
		"again after its last nack": {false, client.QueueRules{Limit: 2},
			func(r *fixture) {
				r.settles(r.gets(0, 1), nack, 0)
				r.settles(r.gets(1, 2), nack,
					0)
				r.gets(0, 2)
			}},
		"an older delivery comes late": {true, client.QueueRules{Limit: 3},
			func(r *fixture) { r.settles(r.gets(1, 2), ack, 0); r.gets(0, 1) }},
		"attempts run up to the limit": {true, client.QueueRules{Limit: 2},
			func(r *fixture) { r.gets(0, 1); r.wait(second); r.gets(0, 2) }},
		"and not above": {false, client.QueueRules{Limit: 2},
			func(r *fixture) { r.gets(0, 3) }},
		"attempts without a limit": {true, client.QueueRules{},
			func(r *fixture) { r.gets(0, 300) }},
		"attempts begin at 1": {false, client.QueueRules{},
			func(r *fixture) { r.gets(0, 0) }},
		"one attempt twice": {false, client.QueueRules{Limit: 3},
			func(r *fixture) { r.gets(0, 1); r.wait(second); r.gets(1, 1) }},
		"one attempt twice over a restart": {false, client.QueueRules{Limit: 3},
			func(r *fixture) { r.gets(0, 1); r.restart(); r.gets(1, 1) }},
		"which relaxed allows": {true, client.QueueRules{Limit: 3, Relaxed: true},
			func(r *fixture) { r.gets(0, 1); r.restart(); r.gets(1, 1) }},
		"but not without a restart": {false, client.QueueRules{Limit: 3, Relaxed: true},
			func(r *fixture) { r.gets(0, 1); r.wait(second); r.gets(1, 1) }},
		"a release takes the attempt back": {true, client.QueueRules{Limit: 3},
			func(r *fixture) { r.settles(r.gets(0, 1), release, 0); r.gets(1, 1) }},
		"once": {false, client.QueueRules{Limit: 3},
			func(r *fixture) {
				r.settles(r.gets(0, 1), release, 0)
				r.gets(1,
					1)
				r.wait(second)
				r.gets(0, 1)
			}},
		"two have it at once": {false, client.QueueRules{Limit: 3},
			func(r *fixture) { r.gets(0, 1); r.gets(1, 2) }},
		"one after the other": {true, client.QueueRules{Limit: 3},
			func(r *fixture) { r.gets(0, 1); r.wait(second); r.gets(1, 2) }},
		"the first has lost its connection": {true, client.QueueRules{Limit: 3},
			func(r *fixture) { r.gets(0, 1); r.members[0].conn.Wire.Closed = true; r.gets(1, 2) }},
		"the first has nacked, unanswered": {true, client.QueueRules{Limit: 3},
			func(r *fixture) { r.sends(r.gets(0, 1), nack, 0); r.gets(1, 2) }},
		"the first has extended": {false, client.QueueRules{Limit: 3}, func(r *fixture) {
			d := r.gets(0, 1)
			r.wait(second / 2)
			r.settles(d, extend, 0)
			r.wait(second * 3 / 4)
			r.gets(1, 2)
		}},
		"shorter, and a longer one before it": {true, client.QueueRules{Limit: 3}, func(r *fixture) {
			d := r.gets(0, 1)
			long, short := r.sends(d, extend, 5*second), r.sends(d, extend, second/10)
			long.responded(1, false)
			short.responded(1, false)
			r.wait(second / 9)
			r.gets(1, 2)
		}},
		"it has made its lease shorter": {true, client.QueueRules{Limit: 3},
			func(r *fixture) {
				r.settles(r.gets(0, 1), extend,
					second/10)
				r.wait(second / 9)
				r.gets(1, 2)
			}},
		"an extension was never answered": {true, client.QueueRules{Limit: 3},
			func(r *fixture) {
				r.sends(r.gets(0, 1), extend, 3*second)
				r.wait(second)
				r.gets(1,
					2)
			}},
		"before its delay is over": {false, client.QueueRules{Limit: 3},
			func(r *fixture) {
				r.settles(r.gets(0, 1), nack, second)
				r.wait(second / 2)
				r.gets(1,
					2)
			}},
		"after it": {true, client.QueueRules{Limit: 3},
			func(r *fixture) {
				r.settles(r.gets(0, 1), nack, second)
				r.wait(second)
				r.gets(1,
					2)
			}},
		"an ack of a lease that was over": {false, client.QueueRules{Limit: 3},
			func(r *fixture) {
				d := r.gets(0, 1)
				r.wait(second)
				r.gets(1, 2)
				r.settles(d, ack,
					0)
			}},
		"which is told": {true, client.QueueRules{Limit: 3}, func(r *fixture) {
			d := r.gets(0, 1)
			r.wait(second)
			r.gets(1, 2)
			r.sends(d, ack, 0).responded(0, true)
		}},
		"a lease is lost before its time": {false, client.QueueRules{Limit: 3},
			func(r *fixture) { r.sends(r.gets(0, 1), ack, 0).responded(0, true) }},
		"after its time": {true, client.QueueRules{Limit: 3},
			func(r *fixture) {
				d := r.gets(0, 1)
				r.wait(second)
				r.sends(d, ack, 0).responded(0,
					true)
			}},
		"two acks": {false, client.QueueRules{Limit: 3}, func(r *fixture) {
			d := r.gets(0, 1)
			one, two := r.sends(d, ack, 0), r.sends(d, ack, 0)
			one.responded(1, false)
			two.responded(1, false)
		}},
		"acks of two attempts, late answers": {false, client.QueueRules{Limit: 3}, func(r *fixture) {
			d := r.gets(0, 1)
			one := r.sends(d, ack, 0)
			r.wait(second)
			r.settles(r.gets(1, 2), ack, 0)
			one.responded(1, false)
		}},
		"a nack that is answered late": {true, client.QueueRules{Limit: 3}, func(r *fixture) {
			one := r.sends(r.gets(0, 1), nack, 0)
			r.settles(r.gets(1, 2), ack, 0)
			one.responded(1, false)
		}},
		"an outcome after a restart": {true, client.QueueRules{Limit: 3},
			func(r *fixture) { d := r.gets(0, 1); r.restart(); r.settles(d, ack, 0) }},
		"more took effect than were sent": {false, client.QueueRules{Limit: 3},
			func(r *fixture) { r.sends(r.gets(0, 1), ack, 0).responded(2, false) }},
		"lost, and all took effect": {false, client.QueueRules{Limit: 3},
			func(r *fixture) { r.sends(r.gets(0, 1), ack, 0).responded(1, true) }},
		"a seek begins all anew": {true, client.QueueRules{Limit: 3}, func(r *fixture) {
			r.settles(r.gets(0, 3), ack, 0)
			r.partition.doubt()
			r.gets(0, 1)
			r.partition.trust()
			r.gets(1, 1)
		}},
		"and what is granted then counts": {false, client.QueueRules{Limit: 3},
			func(r *fixture) {
				r.partition.doubt()
				r.partition.trust()
				r.settles(r.gets(0, 1), ack,
					0)
				r.gets(1, 2)
			}},
		"the low offset rises": {true, client.QueueRules{}, func(r *fixture) {
			r.partition.observeLow(2, r.partition.snapshot())
			r.partition.observeLow(3, r.partition.snapshot())
		}},
		"the low offset falls": {false, client.QueueRules{}, func(r *fixture) {
			r.partition.observeLow(2, r.partition.snapshot())
			r.partition.observeLow(1, r.partition.snapshot())
		}},
		"it was asked for before": {true, client.QueueRules{}, func(r *fixture) {
			then := r.partition.snapshot()
			r.partition.observeLow(2, then)
			r.partition.observeLow(1, then)
		}},
		"it falls by a seek": {true, client.QueueRules{}, func(r *fixture) {
			then := r.partition.snapshot()
			r.partition.observeLow(2, then)
			r.partition.doubt()
			r.partition.observeLow(1, then)
		}},
		"it passes a record that somebody has": {false, client.QueueRules{},
			func(r *fixture) { r.gets(0, 1); r.partition.observeLow(4, r.partition.snapshot()) }},
		"or that is settled": {true, client.QueueRules{},
			func(r *fixture) {
				r.settles(r.gets(0, 1), ack, 0)
				r.partition.observeLow(4,
					r.partition.snapshot())
			}},
		"the record was lost": {true, client.QueueRules{Limit: 3, Relaxed: true},
			func(r *fixture) {
				r.settles(r.gets(0, 1), ack,
					0)
				r.content = &client.Batch{Number: 2}
				r.gets(1, 1)
			}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newFixture(c.rules)
			if c.do(r); (r.world.Failed == nil) != c.right {
				t.Fatalf("it says: %v", r.world.Failed)
			}
		})
	}
}

// A description agrees with itself and with the rules.
func TestJobModelChecksDescriptions(t *testing.T) {
	good := proto.QueuePartition{LowOffset: 2, HighOffset: 6, HighWatermark: 9, WindowRecords: 4,
		Leased: 1, Delayed: 1, Dying: 1, Dead: 1,
		Blockers: []proto.QueueBlocker{{Offset: 2}, {Offset: 4}}}
	for name, c := range map[string]struct {
		right  bool
		change func(*proto.QueuePartition)
	}{
		"good":                     {true, func(*proto.QueuePartition) {}},
		"a window backwards":       {false, func(r *proto.QueuePartition) { r.HighOffset = 1 }},
		"of another size":          {false, func(r *proto.QueuePartition) { r.WindowRecords = 5 }},
		"more records than it has": {false, func(r *proto.QueuePartition) { r.Delayed = 4 }},
		"more ready than its bound": {true,
			func(r *proto.QueuePartition) { r.HighOffset, r.WindowRecords = 13, 11 }},
		"held by a record before": {false,
			func(r *proto.QueuePartition) { r.Blockers[0].Offset = 1 }},
		"held by none at its begin": {false,
			func(r *proto.QueuePartition) { r.Blockers = r.Blockers[1:] }},
	} {
		t.Run(name, func(t *testing.T) {
			r := newFixture(client.QueueRules{Window: 10})
			d := good
			d.Blockers = append([]proto.QueueBlocker(nil), good.Blockers...)
			c.change(&d)
			if r.partition.described(&d, r.partition.snapshot()); (r.world.Failed == nil) != c.right {
				t.Fatalf("it says: %v", r.world.Failed)
			}
		})
	}
}

func TestJobModelLimitsJobsInFlight(t *testing.T) {
	r := newFixture(client.QueueRules{Window: 2})
	r.wait(1e6)
	for offset := range int64(3) {
		r.partition.delivered(r.members[0], offset, r.content, 1, r.world.Clock.Elapsed, 1e9)
		r.partition.described(&proto.QueuePartition{HighOffset: 3, HighWatermark: 9}, r.partition.snapshot())
		if (r.world.Failed != nil) != (offset == 2) {
			t.Fatalf("with %d jobs in flight, the checker says: %v", offset+1, r.world.Failed)
		}
	}
}

// In the end every record has been acked or is a dead letter, once.
func TestJobModelFinalAudit(t *testing.T) {
	for name, c := range map[string]struct {
		right bool
		do    func(r *fixture)
	}{
		"acked": {true,
			func(r *fixture) { r.settles(r.gets(0, 1), ack, 0) }},
		"acked, and nobody has heard": {true,
			func(r *fixture) { r.sends(r.gets(0, 1), ack, 0) }},
		"acked, and refused": {false,
			func(r *fixture) {
				d := r.gets(0, 1)
				r.wait(1e9)
				r.sends(d, ack, 0).responded(0,
					true)
			}},
		"never delivered":     {false, func(*fixture) {}},
		"delivered, and left": {false, func(r *fixture) { r.gets(0, 1) }},
		"a dead letter": {true,
			func(r *fixture) { r.settles(r.gets(0, 1), reject, 0); r.partition.of(3, nil).deadLetters++ }},
		"twice": {false,
			func(r *fixture) {
				r.settles(r.gets(0, 1), reject, 0)
				r.partition.of(3,
					nil).deadLetters += 2
			}},
		"acked and a dead letter": {false,
			func(r *fixture) { r.settles(r.gets(0, 1), ack, 0); r.partition.of(3, nil).deadLetters++ }},
		"passed over by a seek": {true, func(r *fixture) { r.partition.passed = 4 }},
		"trimmed":               {true, func(r *fixture) { r.partition.log.History.TrimAsked = 4 }},
		"twice, with a seek in between": {true,
			func(r *fixture) { r.partition.doubt(); r.partition.of(3, nil).deadLetters = 2 }},
	} {
		t.Run(name, func(t *testing.T) {
			r := newFixture(client.QueueRules{Limit: 3, DeadLetters: true})
			l := r.partition.log
			l.FinalRead = &client.FinalRead{Start: 3, Bases: []int64{3},
				Attempts: []*client.Batch{{Span: 1}}}
			c.do(r)
			if r.partition.audit(); (r.world.Failed == nil) != c.right {
				t.Fatalf("it says: %v", r.world.Failed)
			}
		})
	}
}

// While a seek is in the air nothing counts.
func TestJobModelIgnoresOutcomesDuringASeek(t *testing.T) {
	r := newFixture(client.QueueRules{Limit: 3})
	r.partition.doubt()
	if r.partition.since != math.MaxInt64 || r.gets(0, 1).sure() {
		t.Error("a lease counts while a seek is in the air")
	}
}

// A window of three records goes three at a time, so many records take their time; a group that may
// take them all at once has no more than the rest.
func TestResponseTimeouts(t *testing.T) {
	for window, want := range map[int]int64{3: client.GroupHealTime + 1000/3*windowTime, 10_000: client.GroupHealTime} {
		r := newFixture(client.QueueRules{Ready: true, Window: window})
		l, c := r.partition.log, r.partition.group
		c.names = []string{l.Topic.Name}

		l.FinalRead = &client.FinalRead{End: 1020}
		r.partition.low = 20
		if got := c.timeout(); got != want {
			t.Errorf("with a window of %d: %d s, want %d", window, got/1e9, want/1e9)
		}
	}
}

// A lease that a crash has taken before its member heard of it counts as a delivery, and the last
// one may make a dead letter of a record that nobody ever got. Nobody's dead letter is one of a
// partition that no member has asked for.
func TestDeadLetterOfAnUndeliveredRecord(t *testing.T) {
	for _, asked := range []bool{true, false} {
		r := newFixture(client.QueueRules{Ready: true, Limit: 1, Window: 10, DeadLetters: true})
		l, c := r.partition.log, r.partition.group

		c.partitions, c.byLog, c.asked = nil, map[*client.LedgerLog]*partitionState{}, map[*client.LedgerLog]bool{l: asked}
		q := r.world
		q.all, q.deadLetters = []*queueGroup{c}, q.NewTopic()
		q.checkDeadLetter(0, &proto.Record{}, &deadletter.Provenance{Group: c.name, Topic: l.Topic.Name,
			Partition: l.Number, Offset: 5, Attempts: 1, Reason: "abandoned"})
		if failed := r.world.Failed != nil; failed == asked {
			t.Errorf("asked for %v: %v", asked, r.world.Failed)
		}
	}
}

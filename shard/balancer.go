package shard

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/balance"
	"github.com/pulsemq/pulsemq/shard/port"
)

// This file evens out the work of a node's shards (ADR 8). A busy shard notifies balancingShard after each period.
// That shard then runs rounds until there is nothing to do: it collects every shard's work, has a worker make a
// plan, and makes the plan's moves one after the other. An idle node sends nothing.

const (
	balancingShard core.ShardID = 0
	// refusalPause delays the next round after a refused move, whose cause may affect other partitions too.
	refusalPause = int64(time.Second)
)

// balancer is a shard's part in balancing.
type balancer struct {
	machine *Machine
	listing bool // it is responding to a mail.MessageListWork

	// Only balancingShard uses the other fields. A worker owns the last three while it makes a plan.
	active   bool  // a round is running, or waits for the timer
	period   int32 // in which the last round began
	beganAt  int64 // see Machine.loadTime
	timer    port.Timer
	attempts balance.Attempts
	lists    []workList     // by shard
	moves    []balance.Move // the rest of the plan
}

// workList is the Parcel of a mail.MessageListWork. The receiver fills it once, and the sender reads it after the
// response.
type workList struct {
	partitions []balance.Partition
	complete   bool // only the receiver uses it
}

func (m *Machine) balanceService() port.Service {
	b := &m.balancer
	b.machine, b.attempts = m, balance.Attempts{}
	return port.Service{Messages: map[mail.MessageKind]func(*mail.Message){
		mail.MessageShardBusy: b.shardBusy,
		mail.MessageListWork:  b.listWork,
	}}
}

// periodEnded is called with the shard's work after each period.
func (b *balancer) periodEnded(work balance.Work) {
	m := b.machine
	if work.Busy() && b.enabled() && m.Options.Shards > 1 && m.HasView() {
		m.SendMessage(&mail.Message{Kind: mail.MessageShardBusy, From: m.Address(), To: b.address(balancingShard)})
	}
}

// enabled reports whether the balancer may begin a round or a move now.
func (b *balancer) enabled() bool {
	m := b.machine
	return m.Ports.Shards.Balancing(m.Options.BalanceShards) && !m.Stopping
}

func (b *balancer) address(shard core.ShardID) mail.Address {
	return mail.Address{Node: b.machine.Options.Rules.Node, Shard: shard}
}

// listWork handles mail.MessageListWork.
func (b *balancer) listWork(msg *mail.Message) {
	m, caller, period, list := b.machine, port.CallerOf(msg), int32(msg.Epoch), msg.Parcel.(*workList)
	if list.complete {
		m.RespondToRPC(caller.From, caller.RequestID, mail.Message{})
		return
	}
	if b.listing {
		return // the sender repeats its request until it has a response
	}
	b.listing = true
	var next core.PartitionID
	visit := func(r *localReplica) bool {
		if work := r.load.work.Before(period); work != (balance.Work{}) {
			list.partitions = append(list.partitions, balance.Partition{ID: r.applied.ID, Shard: m.Options.Shard,
				Leader: r.serving != nil, Movable: r.canMove(), Load: r.load.share, Work: work})
		}
		return true
	}
	m.RunInSlices(func() (more bool) {
		slice := m.BeginSlice(port.BackgroundSlice)
		if b.listing = !m.meter.finish(slice) || !m.replicas.walk(&next, slice, visit); !b.listing {
			list.complete = true
			m.RespondToRPC(caller.From, caller.RequestID, mail.Message{})
		}
		return b.listing
	})
}

// shardBusy handles mail.MessageShardBusy.
func (b *balancer) shardBusy(*mail.Message) {
	if !b.active && b.period != balance.PeriodAt(b.machine.loadTime()) {
		b.beginRound()
	}
}

// Expire ends the pause after a refused move.
func (b *balancer) Expire() { b.beginRound() }

func (b *balancer) beginRound() {
	m := b.machine
	if b.active = b.enabled() && m.CanSendRPC(); !b.active {
		return
	}
	b.period, b.beganAt = balance.PeriodAt(m.loadTime()), m.loadTime()
	b.lists = make([]workList, m.Options.Shards)
	requests := m.NewFanout(nil)
	for shard := range b.lists {
		requests.Send(&mail.Message{Kind: mail.MessageListWork, To: b.address(core.ShardID(shard)), Epoch: uint64(b.period),
			Parcel: &b.lists[shard]})
	}
	requests.Await(time.Duration(balance.Period), func(complete bool) {
		if !complete || m.Stopping || !m.Ports.Workers.Submit(b) {
			b.active, b.lists = false, nil // the next period tries again
		}
	})
}

// Run makes a plan on a worker.
func (b *balancer) Run() {
	var partitions []balance.Partition
	for i := range b.lists {
		partitions = append(partitions, b.lists[i].partitions...)
	}
	b.attempts.Forget(b.beganAt)
	b.moves = balance.Plan(b.machine.Options.Shards, partitions, b.attempts, b.beganAt)
}

// Done starts the plan, if there is one.
func (b *balancer) Done() {
	if b.lists, b.active = nil, len(b.moves) > 0; b.active {
		b.moveNext()
	}
}

// moveNext makes the plan's next move, or begins a new round after the last one.
func (b *balancer) moveNext() {
	m := b.machine
	if len(b.moves) == 0 || !b.enabled() {
		b.beginRound()
		return
	}
	move := b.moves[0]
	b.moves = b.moves[1:]
	m.MovePartition(move.Partition, move.To, func(moved bool) {
		if b.attempts.Record(move.Partition, moved, m.loadTime()); moved {
			b.moveNext()
		} else {
			m.Wheel.Arm(&b.timer, b, m.Now+refusalPause)
		}
	})
}

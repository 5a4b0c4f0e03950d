package shard

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// This file moves a partition from this shard to another one of the same node. ADR 8 describes the steps.
// move_parcel.go has what travels, and move_arrival.go the other shard's side.

// writeBackTimeout is how long a move waits for the log's backlog to reach its segment. The partition serves
// meanwhile. From then on, drainTimeout limits how long its requests are held before the move is certain.
const writeBackTimeout = int64(5 * time.Second)

type moveStage uint8

const (
	moveOffered     moveStage = iota // the other shard has been asked whether it has room
	moveWritingBack                  // it serves, while its backlog goes to the segment
	movePausing                      // the reactors have been asked to hold its requests
	moveDraining                     // it finishes the requests that it has
	moveSettling                     // its log finishes its I/O
	moveDetached                     // it has left, and the move can't be canceled
)

// mover is a shard's part in the node's current move.
type mover struct {
	machine   *Machine
	departure *departure // nil unless a partition is leaving
	pauses    uint64     // numbers this shard's pauses, so that a late confirmation doesn't count
	// postponed holds the controller's commands for the partition that is in transit.
	postponed []byte
}

// departure is a move of one of this shard's replicas.
type departure struct {
	replica  *localReplica
	id       core.PartitionID
	to       core.ShardID
	caller   port.Caller
	stage    moveStage
	deadline int64 // monotonic, for reaching the next stage that has one

	backlogEnd  core.Index
	unconfirmed int   // reactors that have not confirmed the pause
	pausedAt    int64 // monotonic

	mover    *mover
	parcel   *parcel
	rpc      port.RPC
	released bool // only the other shard's journal has the partition
}

func (m *Machine) moveService() port.Service {
	v := &m.mover
	v.machine = m
	return port.Service{
		Requests: map[mail.RequestKind]func(*mail.Request){mail.RequestPaused: v.paused},
		Messages: map[mail.MessageKind]func(*mail.Message){
			mail.MessageMovePartition:  v.begin,
			mail.MessageOfferPartition: v.offer,
			mail.MessageClaimPartition: v.claim,
			mail.MessageStartPartition: v.start,
		},
		Turn: port.Turn{port.BeforeSubmit: v.advance},
		Idle: func() bool { return v.departure == nil },
	}
}

// MovePartition asks a partition's shard on this node to move it to another one, and calls done when that has ended.
func (m *Machine) MovePartition(id core.PartitionID, to core.ShardID, done func(moved bool)) {
	m.SendRPC(new(port.RPC), moveWaiter(done), &mail.Message{Kind: mail.MessageMovePartition, Partition: id,
		Number: core.PartitionNumber(to)})
}

type moveWaiter func(moved bool)

// OnResponse implements port.RPCHandler.
func (done moveWaiter) OnResponse(response *mail.Message) { done(response.Code == proto.CodeNone) }

// begin handles mail.MessageMovePartition.
func (v *mover) begin(msg *mail.Message) {
	m, to := v.machine, core.ShardID(msg.Number)
	if d := v.departure; d != nil && d.caller == port.CallerOf(msg) {
		return // it was resent, and the response follows
	}
	shards, r, code := m.Ports.Shards, m.replicas.byID[msg.Partition], proto.CodeNone
	switch {
	case m.Elsewhere(msg.Partition):
		code = proto.CodeNotLeader // the sender tries again, at the partition's shard
	case r == nil:
		code = proto.CodeUnknownTopic
	case to == m.Options.Shard:
	case int(msg.Number) >= m.Options.Shards || shards == nil:
		code = proto.CodeInvalidRequest
	case !r.canMove() || shards.Reactors() < m.Options.Reactors || !shards.BeginMove():
		code = proto.CodeOverloaded
	default:
		v.departure = &departure{mover: v, replica: r, id: msg.Partition, to: to, caller: port.CallerOf(msg),
			backlogEnd: r.applied.Log.LastIndex(), deadline: m.Now + writeBackTimeout}
		v.departure.offer()
		return
	}
	m.RespondToRPC(msg.From, msg.RequestID, mail.Message{Code: code})
}

// offer asks the other shard whether it has room, unless the node's memory already rules the move out.
func (d *departure) offer() {
	if p := d.replica.applied; p.Shard.Ledger.AllowsMove() {
		d.ask(mail.MessageOfferPartition, needs{tiering: p.Topic.Config.Remote.Enabled || p.Manifest != nil})
	} else {
		d.cancel("the node's memory for state is nearly full")
	}
}

// advance takes the departure as far as it can go in this turn.
func (v *mover) advance() {
	m, d := v.machine, v.departure
	if d == nil || d.stage == moveDetached {
		return
	}
	r := d.replica
	switch {
	case !r.canMove():
		d.cancel("the partition has begun work that can't move, or is closing")
		return
	case m.Now >= d.deadline && d.stage < movePausing:
		d.cancel("the partition's backlog was not written in time")
		return
	case m.Now >= d.deadline:
		d.cancel("the partition's requests did not finish in time")
		return
	}
	if d.stage == moveWritingBack && m.Store.WriteBack(r.applied.Log, min(d.backlogEnd, r.applied.Log.LastIndex())) {
		d.pause()
	}
	if d.stage == movePausing && d.unconfirmed == 0 {
		d.stage = moveDraining
	}
	if d.stage < moveDraining {
		return
	}
	r.setLeaving(true) // in every turn, because a new serving copy may have begun
	drained := r.drainedForMove()
	if drained {
		d.stage = moveSettling
	}
	// The log writes its frames to the segment while they are being committed.
	if settled := m.Store.Settle(r.applied.Log); settled && drained {
		d.detach()
	}
}

// pause asks every reactor to hold the partition's requests.
func (d *departure) pause() {
	m := d.mover.machine
	d.mover.pauses++
	d.stage, d.unconfirmed = movePausing, m.Options.Reactors
	d.pausedAt, d.deadline = m.Now, m.Now+drainTimeout
	d.notifyReactors(mail.ResponsePause)
}

func (d *departure) notifyReactors(kind mail.ResponseKind) {
	m := d.mover.machine
	for reactor := range m.Options.Reactors {
		m.Response = mail.Response{Kind: kind, ID: d.mover.pauses, Partition: d.id}
		m.Send(uint8(reactor))
	}
}

// paused handles mail.RequestPaused.
func (v *mover) paused(r *mail.Request) {
	if d := v.departure; d != nil && d.stage == movePausing && r.ID == v.pauses {
		d.unconfirmed--
	}
}

// rejects reports whether an RPC for a partition must wait until its move has ended. Requests in flight may need
// the RPCs that append no records.
func (v *mover) rejects(id core.PartitionID, kind mail.MessageKind) bool {
	d := v.departure
	return d != nil && d.id == id && (d.stage == moveSettling ||
		d.stage == moveDraining && (kind == mail.MessageAppendInternal || kind == mail.MessageRequeue))
}

// cancel leaves the partition on this shard.
func (d *departure) cancel(reason string) {
	m, p := d.mover.machine, d.replica.applied
	d.rpc.Cancel()
	if d.stage >= moveDraining {
		d.replica.setLeaving(false)
	}
	m.counts.ShardMovesCanceled++
	m.Ports.Log.Info("canceled a partition's move to another shard", "topic", p.Topic.Name, "partition", int(p.Number),
		"from", int(m.Options.Shard), "to", int(d.to), "reason", reason)
	d.end(proto.CodeOverloaded)
}

// detach takes the partition off this shard, and asks the other one to claim it.
func (d *departure) detach() {
	m := d.mover.machine
	m.Ports.Shards.NextVersion()
	d.stage, m.InTransit = moveDetached, d.id
	d.parcel, d.replica = d.replica.pack(), nil
	d.ask(mail.MessageClaimPartition, d.parcel)
}

func (d *departure) ask(kind mail.MessageKind, parcel any) {
	m := d.mover.machine
	m.SendRPC(&d.rpc, d, &mail.Message{Kind: kind, To: mail.Address{Node: m.Options.Rules.Node, Shard: d.to},
		Parcel: parcel})
}

// OnResponse continues after the other shard has accepted the offer, claimed the partition, or started it.
func (d *departure) OnResponse(response *mail.Message) {
	switch m := d.mover.machine; {
	case d.stage == moveOffered && response.Code != proto.CodeNone:
		d.cancel("the other shard has no room in its journal, or no memory for tiered storage")
	case d.stage == moveOffered:
		d.stage = moveWritingBack
	case d.released:
		d.finish()
	case !m.Stopping: // the next startup settles which journal has the partition
		m.Store.Release(d.parcel.log, d.handOver)
	}
}

// handOver is called when only the other shard's journal has the partition.
func (d *departure) handOver() {
	d.released = true
	d.mover.machine.releaseMemory(d.parcel)
	d.mover.machine.Ports.Shards.Set(d.id, d.to)
	d.ask(mail.MessageStartPartition, d.parcel)
}

func (d *departure) finish() {
	m := d.mover.machine
	m.Ports.Shards.NextVersion()
	m.counts.ShardMoves++
	m.Ports.Log.Info("moved a partition to another shard", "topic", d.parcel.topic.Name, "partition", int(d.parcel.number),
		"from", int(m.Options.Shard), "to", int(d.to), "paused_ms", (m.Now-d.pausedAt)/int64(time.Millisecond))
	d.mover.endTransit()
	d.end(proto.CodeNone)
}

// end lets the reactors continue, and responds to the request for the move.
func (d *departure) end(code proto.Code) {
	m := d.mover.machine
	if d.stage >= movePausing {
		d.notifyReactors(mail.ResponseResume)
	}
	d.mover.departure = nil
	m.Ports.Shards.EndMove()
	m.RespondToRPC(d.caller.From, d.caller.RequestID, mail.Message{Code: code})
}

// endTransit is called on each of the two shards when the partition serves again.
func (v *mover) endTransit() {
	postponed := v.postponed
	v.machine.InTransit, v.postponed = 0, nil
	if len(postponed) > 0 {
		v.machine.replicas.handleCommands(&mail.Message{From: v.machine.Address(), Body: postponed})
	}
}

// canMove reports whether the replica could move to another shard now.
func (r *localReplica) canMove() bool {
	m, p := r.machine(), r.applied
	if r.removed || m.Stopping || p.kind != kindData || p.Log == nil || p.replayErr != nil || p.MayLackEntries() ||
		!m.Store.CanMove(p.Log) {
		return false
	}
	if r.serving != nil && slices.ContainsFunc(r.serving.parts, func(part hostedPart) bool {
		mobile, ok := part.Part.(port.Mobile)
		return ok && !mobile.CanMove()
	}) {
		return false
	}
	return !m.clustered() || r.log.CanMove() && r.log.State().IsLeader() == (r.serving != nil) &&
		r.transfer.stage == transferNone && r.refill == nil && len(r.scrubs) == 0 && !r.replicas.shuttingDown
}

// setLeaving starts or ends the time in which the replica takes no new work. Its readers go back to their reactors.
func (r *localReplica) setLeaving(leaving bool) {
	if r.log != nil {
		r.log.SetLeaving(leaving && r.serving == nil)
	}
	for _, p := range [...]*partition{r.serving, r.followerReads} {
		if p == nil {
			continue
		}
		if p.Leaving != leaving {
			p.Leaving, p.Draining = leaving, leaving || r.transfer.stage >= transferDraining
			p.Advanced(p.Log) // its parts wind down or resume
		}
		if leaving {
			p.readers.End(mail.ErrMoved)
		}
	}
}

// drainedForMove reports whether the replica could leave without failing a write, and without a query of all
// partitions missing it.
func (r *localReplica) drainedForMove() bool {
	m, log := r.machine(), r.applied.Log
	if r.parked.Len()+r.confirming.Len() > 0 || r.confirmRound != 0 || r.log != nil && !r.log.Settled() ||
		m.surveyor.busy() || m.HasUnfinishedSlices() ||
		slices.ContainsFunc(r.replicas.held.requests, func(q mail.Request) bool { return q.Partition == r.applied.ID }) {
		return false
	}
	p := r.serving
	return p == nil || p.drained() && p.delayer.delays == nil && p.Confirmations.Len() == 0 &&
		log.AppliedIndex() == log.LastIndex() && !m.intents.HasWaitingWrites(&p.Partition)
}

package shard

import (
	"cmp"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/balance"
	"github.com/pulsemq/pulsemq/shard/port"
)

// This file serves BALANCE_SHARDS, with which an operator turns the balancer off or on, or undoes its moves.

// resetPassesMax is how often a reset tries to move a partition. Some can't move for a long time, such as those that
// are being copied to another node.
const resetPassesMax = 5

// steering is the metadata shard's state for BALANCE_SHARDS.
type steering struct {
	machine *Machine
	reset   *reset // nil unless one is running
}

// reset returns the node's partitions to their default placement. Each pass moves those that are elsewhere.
type reset struct {
	steering *steering
	moves    []balance.Move // the rest of the pass
	passes   int
	timer    port.Timer
}

func (m *Machine) steeringService() port.Service {
	m.steering.machine = m
	return port.Service{Requests: map[mail.RequestKind]func(*mail.Request){mail.RequestBalanceShards: m.steering.receive}}
}

// receive handles mail.RequestBalanceShards.
func (s *steering) receive(received *mail.Request) {
	m, r, command := s.machine, *received, received.Body.(*proto.BalanceShardsRequest)
	if m.Stopping {
		m.Reject(&r, port.ErrShuttingDown)
		return
	}
	response := &proto.BalanceShardsResponse{Configured: m.Options.BalanceShards}
	submitted := m.findDisplaced(func(moves []balance.Move) {
		response.Displaced = uint32(len(moves))
		m.Reply(&r, response)
	})
	if !submitted {
		m.Reject(&r, port.Overloaded("the broker's workers are busy; try again"))
		return
	}
	if !command.ValidateOnly {
		s.apply(command.Action)
	}
	response.Enabled = m.balancer.enabled()
}

func (s *steering) apply(action proto.BalancingAction) {
	s.machine.Ports.Shards.SetBalancing(action == proto.BalancingActionEnable)
	if s.reset = nil; action == proto.BalancingActionReset {
		s.reset = &reset{steering: s}
		s.reset.Expire()
	}
}

// running reports whether the reset may continue. A later command replaces it.
func (r *reset) running() bool { return r.steering.reset == r && !r.steering.machine.Stopping }

// Expire looks for the partitions of the next pass.
func (r *reset) Expire() {
	if r.running() && !r.steering.machine.findDisplaced(r.beginPass) {
		r.pause()
	}
}

func (r *reset) pause() {
	m := r.steering.machine
	m.Wheel.Arm(&r.timer, r, m.Now+refusalPause)
}

// beginPass starts the moves, or ends the reset. The first pass never ends it, because one of the balancer's moves
// may have been under way.
func (r *reset) beginPass(moves []balance.Move) {
	if !r.running() {
		return
	}
	if r.passes == resetPassesMax || r.passes > 0 && len(moves) == 0 {
		r.steering.reset = nil
		r.steering.machine.Ports.Log.Info("finished returning partitions to their default shards", "not_moved", len(moves))
		return
	}
	r.moves, r.passes = moves, r.passes+1
	r.moveNext(true)
}

func (r *reset) moveNext(bool) {
	switch m := r.steering.machine; {
	case !r.running():
	case len(r.moves) == 0 || !m.CanSendRPC():
		r.pause()
	default:
		move := r.moves[0]
		r.moves = r.moves[1:]
		m.MovePartition(move.Partition, move.To, r.moveNext)
	}
}

// displacedSearch finds the partitions that are not in their default placement. It runs on a worker, because it
// visits all partitions.
type displacedSearch struct {
	view   core.View
	placed *mail.ShardMap
	node   core.NodeID
	shards int
	moves  []balance.Move
	done   func([]balance.Move)
}

// findDisplaced passes the moves that would restore the default placement to done, unless it returns false.
func (m *Machine) findDisplaced(done func([]balance.Move)) (submitted bool) {
	view := m.Ports.View()
	return view != nil && m.Ports.Workers.Submit(&displacedSearch{view: view, placed: m.Ports.Shards,
		node: m.Options.Rules.Node, shards: m.Options.Shards, done: done})
}

// Run places the topics on an empty node, oldest first. Unlike a record of the moves, that works after a restart too.
func (s *displacedSearch) Run() {
	var topics []*core.Topic
	s.view.TopicsAfter("", func(t *core.Topic) bool {
		topics = append(topics, t)
		return true
	})
	slices.SortFunc(topics, func(a, b *core.Topic) int { return cmp.Compare(a.Partitions[0].ID, b.Partitions[0].ID) })
	var defaults mail.ShardMap
	for _, t := range topics {
		ids := s.localPartitions(t)
		if defaults.Place(t.ID, ids, s.shards); kindOf(t) != kindData {
			continue // they can't move
		}
		for _, id := range ids {
			if home := defaults.Shard(id, s.shards); home != s.placed.Shard(id, s.shards) {
				s.moves = append(s.moves, balance.Move{Partition: id, To: home})
			}
		}
	}
}

func (s *displacedSearch) localPartitions(t *core.Topic) (ids []core.PartitionID) {
	for _, p := range t.Partitions {
		if p.Voters == nil && p.Leader == s.node || slices.Contains(p.Voters, s.node) {
			ids = append(ids, p.ID)
		}
	}
	return ids
}

// Done implements core.Job.
func (s *displacedSearch) Done() { s.done(s.moves) }

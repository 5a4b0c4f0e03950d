package shard

import (
	"cmp"
	"slices"

	"github.com/pulsemq/pulsemq/cluster/controller"
	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/port"
)

// This file drives a shard's replicas from metadata changes, turns, ticks and replicator events.

func newReplicas(m *Machine) *replicas {
	s := &replicas{machine: m, byID: make(map[core.PartitionID]*localReplica), reopener: reopener{machine: m}}
	if !m.clustered() {
		return s
	}
	s.replicator = replica.NewReplicator(m.Options.Rules.Node,
		replica.Ports{Links: m.Ports.Links, Slabs: m.Ports.Slabs, Owner: s, CopyMemory: &m.Ledger.ReplicaCopies,
			Shard: m.Options.Shard, Shards: m.Options.Shards,
			ShardOf: func(id core.PartitionID) core.ShardID { return m.LocalAddress(id).Shard }})
	s.replicator.Limits = m.Options.Cluster.Limits
	s.replicator.DistrustUntil(m.Options.Cluster.DistrustUntil)
	s.usage.machine = m
	m.DeferError = s.deferError
	return s
}

// start gives the recovered replicas their roles as leaders or followers. It runs once the store
// can persist the replicas' votes.
func (s *replicas) start() {
	s.deposedAt = s.machine.Ports.Members.Load().Epoch()
	for _, r := range sortedByID(s.byID) {
		r.assignLeader(r.assignment)
	}
	s.health.start(s.machine)
	s.Expire()
}

// assign updates this shard's replica of a partition to match the metadata.
func (s *replicas) assign(at Placement) {
	m, a := s.machine, at.leaderAssignment()
	r := s.byID[at.Topic.Partitions[at.Number].ID]
	if m.Stopping || r == nil && !a.Includes(m.Options.Rules.Node) {
		return
	}
	if r == nil {
		r = s.create(at)
	}
	r.configure(at.Topic)
	r.assignLeader(a)
}

// delete removes the replica of a deleted topic.
func (s *replicas) delete(id core.PartitionID) {
	r := s.byID[id]
	if r == nil {
		return
	}
	if p := r.serving; p != nil {
		r.confirmRound = 0
		r.stopServing(proto.CodeUnknownTopic.Errorf("topic %s was deleted", p.TopicLabel()))
	}
	r.remove()
}

// flush advances the commit indexes, resumes the work that waited for them, and sends reports.
func (s *replicas) flush() {
	if verdict := s.machine.Ports.Members.Failures.Verdict(); verdict != s.verdict {
		s.verdict = verdict
		s.replicator.SetLost(verdict.Lost)
		s.machine.ResendRPCs(verdict.Cut)
	}
	if lost := s.replicator.LinksLost(); lost != s.linksLost {
		s.linksLost = lost
		s.reconfirmLeaders()
	}
	s.replicator.Flush()
	s.advanceQueued()
	if s.held.changed {
		s.resumeStreams()
	}
	s.sendReport()
	s.reportWrites()
}

// failUncommitted ends the requests and deliveries that still wait for a quorum after the
// store has stopped, and frees their memory.
func (s *replicas) failUncommitted() {
	for _, r := range s.bySlot {
		if r != nil && r.serving != nil {
			r.serving.Commits.Fail(port.ErrDeposed)
			r.serving.Confirmations.Fail(port.ErrDeposed)
		}
	}
}

func (s *replicas) busy() bool { return s.replicator.Busy() || s.toAdvance.Len() > 0 }

// Expire runs one tick.
func (s *replicas) Expire() {
	m := s.machine
	m.Wheel.Arm(&s.timer, s, m.Now+int64(replica.TickInterval))
	s.replicator.Tick(m.Now)
	s.transferCorrupt()
	s.offerMissing()
	s.usage.tick()
	if m.Now-s.tickedAt >= int64(replica.TickInterval+m.Options.Cluster.Timing.StallMin()) {
		s.reconfirmLeaders()
	}
	s.tickedAt = m.Now
	s.tickWatched()
	if s.ineligible() {
		s.queueReport(controller.Report{Kind: controller.ReportIneligible})
	}
	if m.Ports.ClusterClock.Correction() != 0 {
		s.queueReport(controller.Report{Kind: controller.ReportClockSkewed})
	}
}

// ineligible reports whether this shard should give up its leaderships.
func (s *replicas) ineligible() bool {
	return s.shuttingDown || s.machine.Store.DiskState() != segment.DiskWorking
}

func (s *replicas) tickWatched() {
	s.watched = slices.DeleteFunc(s.watched, func(r *localReplica) bool {
		r.watched = r.tick()
		return !r.watched
	})
	s.resumeStreams()
}

// LeadershipChanged is called when a replica has opened its epoch or stopped leading.
func (s *replicas) LeadershipChanged(slot replica.Slot, leads bool) {
	r := s.bySlot[slot]
	if r.watch(); !leads {
		r.stepDown()
	}
}

// Resigned asks the controller to assign a new leader.
func (s *replicas) Resigned(slot replica.Slot, epoch core.Term) {
	if r := s.bySlot[slot]; epoch == r.assignment.Epoch && !r.resigned {
		r.resigned = true
		r.report()
		r.scheduleAdvance()
		r.watch()
	}
}

// Committed lets the leader acknowledge the committed entries, and readers see them.
func (s *replicas) Committed(slot replica.Slot) {
	r := s.bySlot[slot]
	if p := cmp.Or(r.serving, r.followerReads); p != nil {
		p.Advanced(p.Log)
	}
}

// EpochEstablished is called when a quorum has stored a new leader epoch's first entry. It asks the
// controller to activate the epoch.
func (s *replicas) EpochEstablished(slot replica.Slot, epoch core.Term) {
	if r := s.bySlot[slot]; epoch == r.assignment.Epoch {
		r.epochEstablished = true
		r.report()
	}
}

// LeadershipConfirmed releases the requests that waited for this leader confirmation round.
func (s *replicas) LeadershipConfirmed(slot replica.Slot, round uint32) {
	r := s.bySlot[slot]
	if r.serving != nil {
		r.serving.Confirmations.Round = round
	}
	s.Committed(slot)
	if r.confirmRound != 0 && r.confirmRound <= round {
		r.confirmRound = 0
		r.scheduleAdvance()
	}
	r.release(&r.confirming, func(h *parkedRequest) bool { return h.round <= round })
}

// Left removes a replica that has moved to another node.
func (s *replicas) Left(slot replica.Slot) { s.bySlot[slot].leave() }

package shard

import (
	"slices"

	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/ledger"
	"github.com/pulsemq/pulsemq/shard/metadata"
	"github.com/pulsemq/pulsemq/shard/port"
)

// replicas holds a shard's replicas. On a single broker it uses only byID, sorted, unopened and reopener.
type replicas struct {
	machine    *Machine
	replicator *replica.Replicator // nil on a single broker
	byID       map[core.PartitionID]*localReplica
	bySlot     []*localReplica
	sorted     []*localReplica // by id, nil until the first walk

	toAdvance    core.Queue[*localReplica] // to be advanced in this turn
	transferring []*localReplica           // waiting for their transferees' acks; checked every turn
	watched      []*localReplica           // checked every tick
	unopened     []core.PartitionID        // could not be opened so far
	dropping     int                       // removed replicas whose files still exist
	parked       int                       // parked requests, across all replicas
	reports      []byte                    // this turn's reports to the controller
	held         heldStreams
	refills      refills
	reopener     reopener
	usage        usageReporter
	timer        port.Timer
	health       healthSampler
	verdict      *mail.Verdict // as last seen
	linksLost    int           // as last seen
	tickedAt     int64         // monotonic

	corruptCheckAt int64 // monotonic
	missingCheckAt int64 // monotonic

	wrote         bool  // a log has advanced since the last MessageWrote
	reportWriteAt int64 // monotonic, before which no MessageWrote is sent

	// deposedAt is the newest metadata epoch at which this shard lost a leadership to another node.
	deposedAt    uint64
	shuttingDown bool // the process is about to stop
}

// Replicator returns the receiver of replication traffic, or nil without a cluster.
func (m *Machine) Replicator() *replica.Replicator { return m.replicas.replicator }

// add makes a replica that has no log yet.
func (s *replicas) add(at Placement) *localReplica {
	id := at.Topic.Partitions[at.Number].ID
	r := &localReplica{replicas: s, applied: new(partitionState)}
	r.applied.init(s.machine, id, at.Topic, at.Number)
	s.insert(r)
	s.machine.Ledger.Add(ledger.Partitions, metadata.ReplicaMemory(s.machine.clustered(), at.Number == 0))
	s.machine.TrackMemory()
	return r
}

// servesAll reports whether this shard serves every partition that it led at r's metadata epoch. A
// group query is sent to all shards. If each shard responds only once servesAll is true, the query
// misses no partition. The topics that the group has never used don't count.
func (s *replicas) servesAll(r *mail.Message) bool {
	view, topics := s.machine.Ports.View(), r.Topics()
	return view != nil && view.Epoch() >= r.Epoch && s.deposedAt <= r.Epoch &&
		!slices.ContainsFunc(s.watched, func(r *localReplica) bool {
			return r.log != nil && r.isAssignedLeader() && r.serving == nil && topics.MayHave(r.applied.Topic.Name)
		})
}

// NeedsCopy logs that a follower needs entries that this log no longer has.
func (s *replicas) NeedsCopy(slot replica.Slot, node core.NodeID) {
	p := s.bySlot[slot].applied
	s.machine.Ports.Log.Info("a replica is too far behind to catch up, so it will be replaced by a copy from the leader",
		"topic",
		p.Topic.Name, "partition", int(p.Number), "node", int(node))
}

// UncleanElection records an election that may have lost entries.
func (s *replicas) UncleanElection(slot replica.Slot) {
	p := s.bySlot[slot].applied
	s.machine.counts.UncleanElections++
	s.machine.Ports.Log.Warn("a partition is continuing without some of its replicas; messages may be lost",
		"topic", p.Topic.Name, "partition", int(p.Number))
}

// Discarded logs that unacknowledged records were dropped. Their producers resend them.
func (s *replicas) Discarded(slot replica.Slot) {
	p := s.bySlot[slot].applied
	text := "discarded a corrupt log tail that was never committed"
	if s.bySlot[slot].log.LacksRoom() {
		text = "discarded unacknowledged messages because the disks of too many replicas are full"
	}
	s.machine.Ports.Log.Warn(text, "topic", p.Topic.Name, "partition", int(p.Number))
}

// Outdated replaces a follower's replica with an empty one. The old replica's vote must not be
// lost, and the new replica takes its vote from the epoch in the metadata. So Outdated does nothing
// until the metadata has the epoch that the old replica voted for.
func (s *replicas) Outdated(slot replica.Slot) {
	old := s.bySlot[slot]
	p, a := old.applied, old.assignment
	if s.machine.Stopping || a.Epoch != old.log.State().Promise.Epoch || !a.Active {
		return
	}
	s.machine.Ports.Log.Warn("deleting an outdated replica to free disk space; it will be copied from its leader",
		"topic", p.Topic.Name, "partition", int(p.Number))
	old.leave()
	s.create(Placement{Topic: p.Topic, Number: p.Number}).assignLeader(a)
}

// create makes a replica with an empty log.
func (s *replicas) create(at Placement) *localReplica {
	r := s.add(at)
	owner := r.newLogOwner()
	r.begin(s.machine.Store.CreateLog(at.identity(), r.logOptions(), owner), owner)
	return r
}

// Diverged logs that the leader's log contradicts entries that this replica had committed.
func (s *replicas) Diverged(slot replica.Slot) {
	p := s.bySlot[slot].applied
	if s.bySlot[slot].log.SetAside() {
		s.machine.Ports.Log.Error("a replica has acknowledged messages that its leader lacks; it stops replicating so that they are kept",
			"topic", p.Topic.Name, "partition", int(p.Number), "partition_id", uint64(p.ID),
			"offset", int64(s.bySlot[slot].log.DivergedAt()))
		return
	}
	s.machine.Ports.Log.Error("this replica has messages that its leader has discarded, so it will be replaced by a copy from the leader",
		"topic", p.Topic.Name, "partition", int(p.Number))
}

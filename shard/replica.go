package shard

import (
	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
)

// localReplica is this node's replica of a partition of a cluster, whoever leads.
//
// It derives its state from committed entries alone, so nothing of it is ever undone. A leader
// serves from a copy of that state, which runs ahead of what is committed and is thrown away when
// the epoch ends: to begin to lead is like a start, to end like a deletion (ADR 34).
//
// Invariant: serving is in machine.partitions exactly while it is not nil.
type localReplica struct {
	replicas    *replicas
	log         *replica.Replicated // nil while it recovers, and when it could not be opened
	applied     *partition          // takes no requests
	serving     *partition
	readers     *partition // of those who read from this follower; nil while it serves
	appointment replica.Appointment
	resigned    bool // from the appointment
	holds       bool // a majority has the first entry of the appointment's epoch

	heir       core.NodeID // to whom it yields; 0: it does not
	yielded    bool        // the heir has everything
	yieldUntil int64       // monotonic

	held       core.Queue[heldRequest] // until it serves
	confirming core.Queue[heldRequest] // until a majority has confirmed that it leads
	// the round of confirmations that all requests wait for; 0: none
	doubt uint32

	scrubs   []*followerScrub // that this leader has asked for
	scrubbed *ownScrub        // the last one that this follower was asked for

	damageYieldAt int64 // monotonic, before which it does not yield for damage again

	moved, watched bool // in these lists of replicas
	removed        bool
}

func (r *localReplica) machine() *Machine { return r.replicas.machine }

// appointed says that the metadata want this node to lead.
func (r *localReplica) appointed() bool {
	return r.appointment.Leader == r.machine().Options.Rules.Node
}

func (r *localReplica) logOptions() segment.LogOptions {
	o := logOptions(r.applied.Topic.Config)
	o.Replicated, o.Sole = true, r.appointment.Sole(r.machine().Options.Rules.Node)
	return o
}

// begin takes the open log.
func (r *localReplica) begin(log *segment.Log) {
	s, p := r.replicas, r.applied
	r.log = s.replicator.Replicate(p.ID, s.machine.Store, log, p.Topic.Config.Durability)
	p.Log, p.Replica = log, r.log.Replica()
	if int(r.log.Slot) == len(s.bySlot) {
		s.bySlot = append(s.bySlot, nil)
	}
	s.bySlot[r.log.Slot] = r
}

// configure takes the topic as it is now.
func (r *localReplica) configure(topic *core.Topic) {
	changed := topic.Config != r.applied.Topic.Config
	r.applied.Topic = topic
	if changed && r.log != nil {
		r.machine().Store.SetOptions(r.applied.Log, r.logOptions())
		r.log.SetDurability(topic.Config.Durability)
	}
	if p := r.readers; p != nil {
		p.Topic = topic
		p.Advanced(p.Log) // what is visible goes by the durability
	}
	if p := r.serving; p != nil {
		if p.Topic = topic; changed {
			p.configured()
		}
	}
}

// move has the replica advanced in this turn, when its log is not in the middle of its own work.
func (r *localReplica) move() {
	if !r.moved {
		r.moved = true
		r.replicas.moved.Push(r)
	}
}

var errDeposed = &proto.Error{Code: proto.CodeTimedOut,
	Text: "the partition's leader changed before the batch was committed; it may or may not be stored, so send it again"}

// notLeader says why the replica does not serve, and who does as far as it knows.
func (r *localReplica) notLeader() *proto.Error {
	m, p := r.machine(), r.applied
	if p.Unavailable != nil && r.appointed() {
		return p.Servable(-1)
	}
	leader, epoch := r.appointment.Leader, r.appointment.Epoch
	if r.log != nil && r.log.State().Promise.Epoch > epoch {
		leader, epoch = r.log.State().Promise.Leader, r.log.State().Promise.Epoch
	}
	for _, b := range m.Ports.Members.Load().Brokers() {
		if b.ID == leader && leader != m.Options.Rules.Node {
			err := proto.CodeNotLeader.Errorf("node %d is the leader of partition %d of topic %s",
				leader,
				p.Number, p.TopicLabel())
			err.Leader = &proto.LeaderHint{NodeID: uint32(leader), LeaderEpoch: int32(epoch),
				Address: b.Address(core.ListenerClients)}
			return err
		}
	}
	return proto.CodeNotLeader.Errorf("partition %d of topic %s has no leader: a majority of its %d replicas must be up; try again",
		p.Number, p.TopicLabel(), r.appointment.Voters.Count())
}

// Advanced is the log's word that something was written, committed or applied.
func (r *localReplica) Advanced(log *segment.Log) {
	if r.log == nil {
		return
	}
	r.log.Advanced()
	r.replicas.wrote = true
	if r.serving != nil {
		r.serving.Advanced(log)
	} else if r.log.MayServe() {
		r.move()
	}
}

// RolledBack is the log's word that a write has failed. What it has lost comes back from the other
// replicas, if they have it.
func (r *localReplica) RolledBack(*segment.Log, core.Offset, error) {
	r.machine().counts.RolledBack++
	r.log.RolledBack()
}

// Closed sends a frame of this leader to its followers.
func (r *localReplica) Closed(term core.Term, index core.Index, frame []byte, slab *core.Slab) {
	r.replicas.replicator.Closed(r.log.Slot, replica.Position{Term: term, Index: index}, frame,
		slab)
}

// Snapshot appends the applied state.
func (r *localReplica) Snapshot(b []byte) []byte { return r.applied.Snapshot(b) }

// Restore sets the applied state: at a start, or to that of a copy, of which nothing before counts.
func (r *localReplica) Restore(state []byte) error {
	old := r.applied
	if old.Log != nil {
		p := newPartition(r.machine(), old.ID, old.Topic, old.Number)
		p.Log, p.Replica, p.Stats, r.applied = old.Log, old.Replica, old.Stats, p
	}
	return r.applied.Restore(state)
}

// Excerpt is what Replay needs of a frame.
func (r *localReplica) Excerpt(b []byte, h *format.FrameHeader, payload []byte) []byte {
	return r.applied.Excerpt(b, h, payload)
}

// Replay applies a committed frame.
func (r *localReplica) Replay(h *format.FrameHeader, excerpt []byte) {
	r.applied.Replay(h, excerpt)
}

// watch has the replica looked at with every tick, until it waits for nothing.
func (r *localReplica) watch() {
	if !r.watched {
		r.watched = true
		r.replicas.watched = append(r.replicas.watched, r)
	}
}

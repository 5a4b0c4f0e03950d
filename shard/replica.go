package shard

import (
	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
)

// localReplica is this node's replica of a partition: the only one on a single broker, and a leader
// or follower in a cluster.
//
// Its state is derived only from committed entries, so it is never rolled back. Requests are served
// from a copy of that state, which runs ahead of the commit index. The copy is dropped when the
// epoch ends or the log loses a write (ADR 12).
//
// Invariant: machine.partitions contains the serving field's value if and only if it is not nil.
type localReplica struct {
	replicas *replicas
	applied  *partitionState // the committed state; handles no requests
	serving  *partition
	count    replicaCount
	load     replicaLoad

	// The remaining fields are used only in a cluster.
	log              *replica.Replicated // nil while it recovers, and when it could not be opened
	followerReads    *partition          // serves follower reads; nil while serving is set
	assignment       replica.LeaderAssignment
	resigned         bool // resigned from the current leader assignment
	epochEstablished bool // a majority has the first entry of the leader assignment's epoch

	transfer      leaderTransfer
	servedEpoch   core.LeaderEpoch // that of the serving copy; the log may already have a later one
	drainedEpoch  core.Term        // the last epoch in which it drained for a replica move
	proposedEpoch core.Term        // the last epoch for which the controller has proposed it as the leader
	takeoverUntil int64            // monotonic; see takeoverWait

	parked     core.Queue[parkedRequest] // requests that wait for the replica to serve
	confirming core.Queue[parkedRequest] // requests that wait for a quorum to confirm the leader
	// confirmRound is the round of leadership confirmation (as in Raft's ReadIndex) that must
	// complete before any request is served. It is 0 if there is none.
	confirmRound uint32

	refill *refill // set while an empty log waits for its restore point
	// epochMin is the least epoch that this replica reports in an election. The next epoch is higher.
	epochMin core.Term

	scrubs   []*followerScrub // scrubs that this leader has requested
	ownScrub *ownScrub        // the last scrub requested of this follower

	corruptTransferAt int64     // monotonic; earliest next leadership transfer because of corruption
	handOverEpoch     core.Term // the last epoch in which it waited for a replica with the whole state
	declinedEpoch     core.Term // the last epoch in which it declined a transfer to a corrupt replica
	missingOffer      handoverBackoff
	unreadable        handoverBackoff
	moveReports       moveReports
	traffic           traffic

	receivedTransaction bool // the log has had a transactional batch or a marker, possibly not applied yet

	advanceQueued, watched bool // in replicas.toAdvance and replicas.watched
	removed                bool
}

func (r *localReplica) machine() *Machine { return r.replicas.machine }

// isAssignedLeader reports whether the metadata names this node as the leader.
func (r *localReplica) isAssignedLeader() bool {
	return r.assignment.Leader == r.machine().Options.Rules.Node
}

func (r *localReplica) logOptions() segment.LogOptions {
	o := logOptions(r.applied.Topic)
	if m := r.machine(); m.clustered() {
		o.Replicated, o.OnlyReplica = true, r.assignment.IsOnlyReplica(m.Options.Rules.Node)
	}
	o.ReplayDurable = true
	o.Tiered = r.applied.kind == kindData && r.applied.Topic.Config.Remote.Enabled
	return o
}

// newLogOwner returns the receiver of the log's callbacks.
func (r *localReplica) newLogOwner() segment.LogOwner {
	if r.machine().clustered() {
		return replica.NewReplicated(r)
	}
	return r
}

// begin attaches the opened log. A single broker serves immediately.
func (r *localReplica) begin(log *segment.Log, owner segment.LogOwner) {
	s, p := r.replicas, r.applied
	if p.Log = log; !s.machine.clustered() {
		p.Replica = replica.New(s.machine.Store, log)
		r.startServing(p.Replica, nil, nil)
		return
	}
	r.log = owner.(*replica.Replicated)
	s.replicator.Replicate(r.log, p.ID, s.machine.Store, log, p.Topic.Config.Durability)
	r.enterSlot()
}

// enterSlot lets the replicator's callbacks find the replica.
func (r *localReplica) enterSlot() {
	s := r.replicas
	r.applied.Replica = r.log.Replica()
	if int(r.log.Slot) == len(s.bySlot) {
		s.bySlot = append(s.bySlot, nil)
	}
	s.bySlot[r.log.Slot] = r
}

// configure applies the topic's current configuration.
func (r *localReplica) configure(topic *core.Topic) {
	changed := topic.Config != r.applied.Topic.Config
	r.applied.Topic = topic
	r.trackMemory()
	if changed && r.applied.Log != nil {
		r.machine().Store.SetOptions(r.applied.Log, r.logOptions())
	}
	if changed && r.log != nil {
		r.log.SetDurability(topic.Config.Durability)
	}
	if p := r.followerReads; p != nil {
		p.Topic = topic
		p.Advanced(p.Log) // the high watermark depends on the durability
	}
	if p := r.serving; p != nil {
		if p.Topic = topic; changed {
			p.configured()
		}
	}
}

// scheduleAdvance schedules a call to r.advance for later in this turn, when the log is not in the
// middle of an operation.
func (r *localReplica) scheduleAdvance() {
	if !r.advanceQueued {
		r.advanceQueued = true
		r.replicas.toAdvance.Push(r)
	}
}

// notLeader returns the error for a replica that is not serving, with a leader hint if known.
func (r *localReplica) notLeader() *proto.Error {
	m, p := r.machine(), r.applied
	if p.Unavailable != nil && r.isAssignedLeader() {
		return p.CheckServable(-1)
	}
	if r.refill != nil && r.isAssignedLeader() && r.applied.Log.LastIndex() == 0 {
		return proto.CodeNotLeader.Errorf("partition %d of topic %s has no data on any replica, and %s",
			p.Number, p.TopicLabel(), r.refill.status())
	}
	if r.log != nil && r.awaitsWholeState() {
		return proto.CodeNotLeader.Errorf("partition %d of topic %s is corrupt on its leader, and waits for a healthy replica to take over; try again",
			p.Number, p.TopicLabel())
	}
	if r.isReadOnlyLeader() {
		return proto.CodeNotLeader.Errorf("partition %d of topic %s is read-only until a replica with a full disk has caught up: start the nodes that are down, delete a topic, or run pulsectl topic trim with --execute and an offset up to %d",
			p.Number, p.TopicLabel(), r.committedEnd())
	}
	leader, epoch := r.assignment.Leader, r.assignment.Epoch
	if r.log != nil && r.log.State().Promise.Epoch > epoch {
		leader, epoch = r.log.State().Promise.Leader, r.log.State().Promise.Epoch
	}
	hint := m.LeaderHint(leader, core.LeaderEpoch(epoch))
	if hint != nil && leader != m.Options.Rules.Node {
		err := proto.CodeNotLeader.Errorf("node %d is the leader of partition %d of topic %s",
			leader, p.Number, p.TopicLabel())
		err.Leader = hint
		return err
	}
	if r.serving != nil && r.log.State().IsOpening() { // this node leads the next epoch too
		err := proto.CodeNotLeader.Errorf("partition %d of topic %s is starting a new leader epoch; try again",
			p.Number, p.TopicLabel())
		err.Leader = hint
		return err
	}
	return proto.CodeNotLeader.Errorf("partition %d of topic %s has no leader: a majority of its %d replicas must be up; try again",
		p.Number, p.TopicLabel(), r.assignment.Voters.Count())
}

// Advanced is called when entries were written, committed or applied.
func (r *localReplica) Advanced(log *segment.Log) {
	if r.log != nil {
		r.replicas.wrote = true
	}
	if r.serving != nil {
		r.serving.Advanced(log)
	} else if r.log != nil && r.log.MayServe() {
		r.scheduleAdvance()
	}
	if p := r.followerReads; p != nil && p.Transactions != nil {
		p.Advanced(log) // its readers wait for batches and markers to be applied
	}
}

// RolledBack is called after a failed write. In a cluster, a leader has already stepped down.
func (r *localReplica) RolledBack(log *segment.Log, _ core.Offset, err error) {
	m := r.machine()
	m.counts.RolledBack++
	r.stopFollowerReads() // they may have read past the new end, which only the leader can judge
	if !m.clustered() && r.serving != nil && log.LostFrames() {
		r.rebuild(err)
	}
}

// Snapshot appends the applied state.
func (r *localReplica) Snapshot(b []byte) []byte { return r.applied.AppendState(b) }

// Restore replaces the applied state, at startup or when a full copy is installed.
func (r *localReplica) Restore(state []byte) error {
	err := r.applied.Restore(state)
	r.limitFollowerReads()
	r.shareManifest()
	r.stateChanged(len(state), r.applied.producers.LastAppend())
	return err
}

// Excerpt appends to b the part of a log entry that Replay needs.
func (r *localReplica) Excerpt(b []byte, h *format.FrameHeader, payload []byte) []byte {
	if h.Kind == format.FrameMarker || h.Flags&format.FrameTransactional != 0 {
		r.receivedTransaction = true
		r.limitFollowerReads()
	}
	return r.applied.Excerpt(b, h, payload)
}

// Replay applies a committed frame.
func (r *localReplica) Replay(h *format.FrameHeader, excerpt []byte) {
	r.applied.Replay(h, excerpt)
	r.countEntry(h)
	if h.Kind == format.FrameManifest {
		r.shareManifest()
	}
	r.stateChanged(len(excerpt), h.AppendTime)
}

// shareManifest passes the committed manifest to the copies that serve reads. They need it as soon as
// it is applied, because the store may then delete the segments that it covers.
func (r *localReplica) shareManifest() {
	for _, p := range [...]*partition{r.serving, r.followerReads} {
		if p != nil {
			p.Manifest = r.applied.Manifest
		}
	}
}

// watch adds the replica to those that are checked on every tick. It is removed again once it has
// nothing to wait for.
func (r *localReplica) watch() {
	if !r.watched {
		r.watched = true
		r.replicas.watched = append(r.replicas.watched, r)
	}
}

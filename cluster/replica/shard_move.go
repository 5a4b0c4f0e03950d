package replica

import (
	"slices"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
)

// Each node decides which of its shards has a replica, and may move it to another one (ADR 8). The replica keeps
// its State, so a leader stays the leader. To the other replicas, the move looks like a link that broke.

// followerShard returns the shard to ask for a follower's replica. Nodes with equally many shards usually place
// a partition alike.
func (r *Replicator) followerShard(p *partition, f *follower, shards int) core.ShardID {
	switch {
	case f.shardKnown && int(f.shard) < shards:
		return f.shard
	case shards == r.ports.Shards:
		return r.ports.Shard
	}
	return core.ShardOf(p.id, shards)
}

// redirect tells a leader that another shard has a replica, if that is so.
func (r *Replicator) redirect(c *peer, id core.PartitionID) {
	if r.ports.ShardOf != nil && r.ports.ShardOf(id) != r.ports.Shard {
		r.announceShard(c, id, r.ports.ShardOf(id))
	}
}

func (r *Replicator) announceShard(c *peer, id core.PartitionID, shard core.ShardID) {
	r.respond(c, messageShard, appendShardNotice(c.responses.body, shardNotice{id, shard}))
}

// handleShardNotice starts over with a follower, at the shard that it has named.
func (r *Replicator) handleShardNotice(from core.NodeID, n shardNotice) {
	if _, p, at := r.findFollower(n.partition, from); at >= 0 && p.role != roleFollower {
		f := &p.followers[at]
		f.shard, f.shardKnown = n.shard, true
		r.requestPromise(p, f)
		r.requestConfirmation(p, f)
	}
}

// CanMove reports whether the replica is free of elections, copies and repairs.
func (l *Replicated) CanMove() bool {
	p := l.partition()
	copying := slices.ContainsFunc(p.followers, func(f follower) bool {
		return f.copy != nil || f.state == stateNeedsCopy
	})
	return (p.role == roleFollower || p.leading() && p.active) && !copying && p.logCopy == nil && !p.Suspect &&
		p.setAsideIn == 0 && p.backlogEnd == 0 && !p.awaitsSuccessor
}

// SetLeaving sets whether a follower rejects entries, so that its log can settle for a move.
func (l *Replicated) SetLeaving(leaving bool) {
	r, p := l.replicator, l.partition()
	if p.leaving && !leaving && p.role == roleFollower && p.leader.peer != nil {
		r.announceShard(p.leader.peer, p.id, r.ports.Shard) // otherwise the leader waits for its next tick
	}
	p.leaving = leaving
}

// Settled reports whether the replica owes no response, and waits for none except acks.
func (l *Replicated) Settled() bool {
	p := l.partition()
	return p.savedPromise == p.Promise && p.firstWait == 0 && !p.leader.responseDue && !p.dirty &&
		p.confirmState == confirmNone
}

// Detached is the state of a replica that belongs to no replicator.
type Detached struct {
	partition partition
	leader    link.Address // its node is 0 if no leader has been in touch
}

// Detach removes a settled replica from its replicator, without ending its epoch.
func (l *Replicated) Detach() *Detached {
	p := l.partition()
	d := &Detached{partition: *p}
	if c := p.leader.peer; c != nil {
		d.leader = c.Address
	}
	moved := &d.partition
	moved.log, moved.stored, moved.leader, moved.rejectedTo, moved.leaving = nil, nil, leaderRef{}, nil, false
	moved.followers = slices.Clone(p.followers)
	for i := range moved.followers {
		moved.followers[i].peer = nil
	}
	p.leaderReported = false // the owner must not step down
	l.Remove()
	return d
}

// Attach is like Replicate, for a replica that another shard has detached.
func (r *Replicator) Attach(l *Replicated, d *Detached, store *segment.Store, log *segment.Log) {
	l.replicator, l.store, l.log, l.synced = r, store, log, d.partition.synced
	l.Slot, r.store = r.Add(d.partition.id, l, Options{}), store
	p := l.partition()
	slot := *p // it may still be in the replicator's queues
	*p = d.partition
	p.log, p.stored = l, l
	p.dirty, p.commitNotice, p.confirmState = slot.dirty, slot.commitNotice, slot.confirmState
	for i := range p.followers {
		r.requestPromise(p, &p.followers[i])
	}
	if d.leader.Node != 0 && p.role == roleFollower {
		p.leader.peer = r.peer(d.leader)
		r.announceShard(p.leader.peer, p.id, r.ports.Shard)
	}
	r.markDirty(l.Slot, p)
}

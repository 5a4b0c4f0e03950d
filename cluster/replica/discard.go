package replica

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// A leader may be unable to read an uncommitted entry that its followers lack. A log copy does not
// help, because it contains only committed entries, and no later entry can be committed without
// those followers. The leader discards the entry and all after it, once it knows that no earlier
// leader committed it either. The same applies to an entry that its followers have no room for.
//
// A leader can know this in two ways: enough followers report that they lack the entry, or the
// leader wrote the entry itself in the previous epoch. The second way works while a replica is down.

// MayDiscard reports whether a leader that has committed nothing yet may truncate an entry and
// resign. It may do so only if no majority of the base can have the entry. The lacks callback must
// report true only for a node that promised this epoch without the entry and cannot have lost it.
func (s *State) MayDiscard(index core.Index, lacks func(core.NodeID) bool) bool {
	if s.role != roleLeader || s.commit >= min(index, s.epochStart) {
		return false
	}
	all, holders := 0, 0
	for _, p := range s.members {
		if p.flags&isBase != 0 {
			all++
			if p.node == s.Node || !lacks(p.node) {
				holders++
			}
		}
	}
	return 2*holders <= all
}

// MayDiscardOwn is like MayDiscard, for entries that this leader wrote itself but did not commit
// before it resigned. The own argument is the position of the first such entry. If the leader's new
// epoch directly follows that entry's epoch, no other leader has had a chance to commit them.
func (s *State) MayDiscardOwn(index core.Index, own Position) bool {
	return s.role == roleLeader && s.commit < min(index, s.epochStart) &&
		own.Term != 0 && own.Term+1 == s.Promise.Epoch && own.Index <= index
}

// stuckAt returns the entry that a follower cannot be sent or cannot store, or 0.
func (f *follower) stuckAt(now int64) core.Index {
	switch {
	case f.state == stateNeedsCopy:
		return f.next
	case now < f.noRoomUntil:
		return f.noRoomAt
	}
	return 0
}

// stuckBy reports whether a node is stuck at or before an entry.
func (p *partition) stuckBy(node core.NodeID, index core.Index, now int64) bool {
	at := p.followerIndex(node)
	return at >= 0 && p.followers[at].stuckAt(now) != 0 && p.followers[at].stuckAt(now) <= index
}

// blocked returns the first entry that cannot commit because too many followers are stuck, or 0.
func (r *Replicator) blocked(p *partition) (first core.Index) {
	for i := range p.followers {
		stop := p.followers[i].stuckAt(r.now)
		if stop <= p.commit || first != 0 && stop >= first {
			continue
		}
		if r.allFollowersStuck(p, stop) ||
			!p.HasQuorum(func(node core.NodeID) bool { return !p.stuckBy(node, stop, r.now) }) {
			first = stop
		}
	}
	return first
}

// allFollowersStuck reports whether a leader needs other replicas to commit an entry, and each of
// them is either stuck or down.
func (r *Replicator) allFollowersStuck(p *partition, index core.Index) bool {
	for i := range p.followers {
		if node := p.followers[i].node; !p.stuckBy(node, index, r.now) && !r.node(node).unreachable {
			return false
		}
	}
	return !p.HasQuorum(func(node core.NodeID) bool { return node == r.id })
}

// neverAcked reports whether a node is known not to have acknowledged an entry in an earlier epoch.
//
// It is not enough that the node has a different entry at that index, because corruption may have
// removed a whole term from the leader's log. A suspect replica may have acknowledged the entry and
// then lost it. Its response therefore counts only if the topic runs without fsync and the leader
// cannot read the entry either.
func (p *partition) neverAcked(node core.NodeID, index core.Index, now int64) bool {
	if !p.stuckBy(node, index, now) {
		return false
	}
	f := &p.followers[p.followerIndex(node)]
	return f.last.olderThan(Position{p.log.TermAt(index), index}) &&
		(!f.answer.Suspect || !p.synced && p.unreadable(index))
}

// unreadable reports whether this leader has failed to read an entry for a follower.
func (p *partition) unreadable(index core.Index) bool {
	return slices.ContainsFunc(p.followers, func(f follower) bool {
		return f.state == stateNeedsCopy && f.next == index
	})
}

// discardBlocked runs in each periodic check of a leader.
func (r *Replicator) discardBlocked(s Slot, p *partition) {
	index := r.blocked(p)
	// A node that was left out of the base may have helped commit the entry. In that case,
	// responses from the other nodes do not prove that it is uncommitted. They are then used only
	// if this leader cannot read its own copy anyway.
	lacks := func(node core.NodeID) bool {
		return p.neverAcked(node, index, r.now) && (!p.baseReduced || p.unreadable(index))
	}
	switch {
	case index == 0 || p.stored == nil:
	case index >= p.epochStart:
		p.uncommitted = Position{p.Promise.Epoch, index}
		r.resign(s, p) // a log open for appends cannot be truncated; the next epoch does that
	case (p.MayDiscard(index, lacks) || p.MayDiscardOwn(index, p.uncommitted)) && p.log.Truncate(index):
		r.ports.Owner.Discarded(s)
		p.stored.lostTail()
	}
}

package replica

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
)

// A leader may be unable to read an uncommitted entry that its followers lack. That blocks the
// partition, because no later entry can be committed without those followers. Sending them a copy
// of the log does not help, because a copy contains only committed entries. The leader therefore
// discards the entry and all later ones, once it knows that no earlier leader committed the entry.
// It does the same with an entry that its followers have no disk space for.
//
// The leader knows that the entry was never committed if enough followers report that they lack it,
// or if it wrote the entry itself, and no other leader has committed anything since. The second way
// works even while a replica is down, but not after a restart.
//
// In the second case, the replica that is down may still have the records and bring them back, so their producers
// get TIMED_OUT, which means that the records may have been stored.

// MayDiscard reports whether a leader that has committed nothing yet may truncate an entry and
// resign. It may only if no majority of the last active epoch's voters can have the entry.
//
// The lacks callback reports whether a node definitely never had the entry: the entry was missing
// when the node promised this epoch, and the node cannot have lost it.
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

// OwnEntries describes the entries that only this process can have committed, so that its commit index
// is exact for them. It must be reset when the log loses its tail. The zero value has no entries.
type OwnEntries struct {
	First core.Index
	Epoch core.Term // the last one that this process has opened
}

// ExtendOwn returns the OwnEntries of a leader that has just opened its epoch. They include the earlier
// ones if no epoch in between has committed anything. Such an epoch would have left an entry in this
// log, whose previous end is last, unless a replica has lost data.
func (s *State) ExtendOwn(own OwnEntries, last Position, mayHaveLostData bool) OwnEntries {
	uninterrupted := own.Epoch+1 == s.Promise.Epoch || last.Term == own.Epoch && !mayHaveLostData
	if own.First == 0 || !uninterrupted {
		own.First = s.epochStart
	}
	return OwnEntries{own.First, s.Promise.Epoch}
}

// MayDiscardOwn is like MayDiscard, but for an entry that this leader wrote itself in an earlier epoch.
func (s *State) MayDiscardOwn(index core.Index, own OwnEntries) bool {
	return s.role == roleLeader && s.commit < min(index, s.epochStart) &&
		own.Epoch == s.Promise.Epoch && own.First <= index
}

// mayHaveLostData reports whether a replica that this leader's election relied on may have lost entries.
func (p *partition) mayHaveLostData() bool {
	return p.Suspect || p.baseReduced ||
		slices.ContainsFunc(p.followers, func(f follower) bool { return f.responded && f.response.Suspect })
}

// stuckAt returns the index of the entry at which a follower is stuck, or 0. A follower is stuck if
// the leader cannot send it the entry, or if it has no disk space for it.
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
// A node with a different entry at that index has not helped to commit this one. That is certain only if
// the leader knows the entry's term, because recovery may have skipped a whole corrupt term.
//
// A suspect replica (see State.Suspect) may have acknowledged the entry and then lost it. Its response
// therefore counts only on a topic without fsync, and only if this leader cannot read the entry either.
func (p *partition) neverAcked(node core.NodeID, index core.Index, now int64) bool {
	if !p.stuckBy(node, index, now) {
		return false
	}
	f := &p.followers[p.followerIndex(node)]
	differs := 0 < f.commonIndex && f.commonIndex < index && p.stored != nil && p.stored.knowsTermAt(index)
	return (differs || f.last.olderThan(Position{p.log.TermAt(index), index})) &&
		(!f.response.Suspect || !p.synced && p.unreadable(index))
}

// knowsTermAt reports whether TermAt is exact for an entry: recovery has skipped no entries, or the
// intact entries around this one have the same term.
func (l *Replicated) knowsTermAt(index core.Index) bool {
	return !l.log.HasLostState() || slices.ContainsFunc(l.log.CorruptRanges(), func(d segment.CorruptRange) bool {
		return d.IndexFirst <= index && index < d.IndexNext && l.TermAt(d.IndexFirst-1) == l.TermAt(d.IndexNext) &&
			!slices.ContainsFunc(l.log.CorruptRanges(), func(next segment.CorruptRange) bool {
				return next.IndexFirst == d.IndexNext
			})
	})
}

// unreadable reports whether this leader has failed to read an entry for a follower.
func (p *partition) unreadable(index core.Index) bool {
	return slices.ContainsFunc(p.followers, func(f follower) bool {
		return f.state == stateNeedsCopy && f.next == index
	})
}

// mayDiscardByResponses reports whether the followers' responses allow discarding an entry.
//
// The responses prove nothing if a node that is being replaced was left out of the base (see
// LeaderAssignment.BaseReduced), because that node may have helped commit the entry. In that case the
// entry is discarded only if it is lost anyway: this leader cannot read it, and no other replica in
// the base has it.
func (p *partition) mayDiscardByResponses(index core.Index, now int64) bool {
	lacks := func(node core.NodeID) bool { return p.neverAcked(node, index, now) }
	mayHave := func(m quorumMember) bool { return m.flags&isBase != 0 && m.node != p.Node && !lacks(m.node) }
	if p.baseReduced && (!p.unreadable(index) || slices.ContainsFunc(p.members[:], mayHave)) {
		return false
	}
	return p.MayDiscard(index, lacks)
}

// discardBlocked discards an entry that cannot be committed because too many followers are stuck,
// if that is safe. A leader calls it in each periodic check.
func (r *Replicator) discardBlocked(s Slot, p *partition) {
	index := r.blocked(p)
	switch {
	case index == 0 || p.stored == nil:
	case index >= p.epochStart:
		r.resign(s, p) // a log open for appends cannot be truncated; the next epoch does that
	case (p.mayDiscardByResponses(index, r.now) || p.MayDiscardOwn(index, p.own)) && p.log.Truncate(index):
		r.ports.Owner.Discarded(s)
		p.stored.lostTail()
	}
}

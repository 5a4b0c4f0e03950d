package replica

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// A leader may be unable to read an entry that is not committed and that its followers lack. A
// copy does not get them past it, as it holds committed entries only, and nothing behind it can be
// committed without them. The leader discards it, and all behind it, once it knows that no earlier
// leader has committed it either. The same goes for an entry that its followers have no room for.

// MayDiscard says whether a leader that has committed nothing yet may cut an entry off and resign:
// those of the base that may hold it are no majority. lacks says that a node has promised this
// epoch without the entry, and cannot have lost it.
func (s *State) MayDiscard(index core.Index, lacks func(core.NodeID) bool) bool {
	if s.role != leads || s.commit >= min(index, s.first) {
		return false
	}
	all, holders := 0, 0
	for _, p := range s.peers {
		if p.is&isBase != 0 {
			all++
			if p.node == s.Node || !lacks(p.node) {
				holders++
			}
		}
	}
	return 2*holders <= all
}

// stop returns the entry that a follower cannot be sent or cannot store, or 0.
func (f *follower) stop(now int64) core.Index {
	switch {
	case f.mode == lacks:
		return f.next
	case now < f.noRoomUntil:
		return f.noRoomAt
	}
	return 0
}

// stopsAt says that a node cannot get an entry.
func (p *partition) stopsAt(node core.NodeID, index core.Index, now int64) bool {
	at := p.other(node)
	return at >= 0 && p.others[at].stop(now) != 0 && p.others[at].stop(now) <= index
}

// blocked is the first entry that too many followers stop at for it to be committed; 0: none.
func (p *partition) blocked(now int64) (first core.Index) {
	for i := range p.others {
		stop := p.others[i].stop(now)
		if stop > p.commit && (first == 0 || stop < first) &&
			!p.Reaches(func(node core.NodeID) bool { return !p.stopsAt(node, stop, now) }) {
			first = stop
		}
	}
	return first
}

// neverHeld says that a node has not acknowledged an entry in an earlier epoch. That its log
// differs there is no proof, since damage may have taken a whole term from this one. A suspect may
// have acknowledged the entry and lost it. Its word counts only on a topic without syncs, and only if
// this leader cannot read the entry either.
func (p *partition) neverHeld(node core.NodeID, index core.Index, now int64) bool {
	if !p.stopsAt(node, index, now) {
		return false
	}
	f := &p.others[p.other(node)]
	return f.last.before(Position{p.log.TermAt(index), index}) &&
		(!f.answer.Suspect || !p.synced && p.unreadable(index))
}

// unreadable reports whether this leader has failed to read an entry for a follower.
func (p *partition) unreadable(index core.Index) bool {
	return slices.ContainsFunc(p.others, func(f follower) bool { return f.mode == lacks && f.next == index })
}

// discardBlocked is due with each look at a leader.
func (r *Replicator) discardBlocked(s Slot, p *partition) {
	index := p.blocked(r.now)
	switch {
	case index == 0 || p.stored == nil:
	case index >= p.first:
		r.resign(s, p) // a log that takes appends cannot be cut: the next epoch does that
	case p.MayDiscard(index, func(node core.NodeID) bool { return p.neverHeld(node, index, r.now) }) &&
		p.log.Truncate(index):
		r.ports.Owner.Discarded(s)
		p.stored.RolledBack()
	}
}

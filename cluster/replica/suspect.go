package replica

import "github.com/pulsemq/pulsemq/core"

// SetCatchUpTarget records the leader's log end as the index that a suspect replica must reach.
// Only the first call in an epoch has an effect, or the first call after a restart.
func (s *State) SetCatchUpTarget(epoch core.Term, end core.Index) {
	if s.Suspect && epoch == s.Promise.Epoch && s.catchUpTarget == 0 {
		s.catchUpTarget = end + 1
	}
}

// ClearSuspect clears Suspect once the replica has caught up to the index recorded by
// SetCatchUpTarget, and reports whether it did.
func (s *State) ClearSuspect() bool {
	if !s.Suspect || s.catchUpTarget == 0 || s.matched+1 < s.catchUpTarget {
		return false
	}
	s.Suspect, s.catchUpTarget = false, 0
	return true
}

// WaitsForSuspects reports whether a majority of the base has responded, but the epoch cannot open
// because too many of those replicas may have lost entries.
func (s *State) WaitsForSuspects() bool {
	return s.role == roleOpening && !s.MayOpen() && s.majority(isBase, hasResponded)
}

// CountSuspects makes the promises of suspect replicas count toward the majority, which overrides
// rule 6 in the package comment. An entry is lost if only unreachable replicas have it.
func (s *State) CountSuspects() {
	for i := range s.members {
		if p := &s.members[i]; p.flags&hasResponded != 0 {
			p.flags |= hasPromised
		}
	}
}

// Diverges reports whether accepting e would overwrite a committed entry. That can happen only if
// the leader that sent e has lost the committed entry.
func (s *State) Diverges(e *Entry, log LogView) bool {
	return e.At.Index <= s.commit && has(log, e.Prev) && !has(log, e.At)
}

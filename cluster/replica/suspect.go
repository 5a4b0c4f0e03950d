package replica

import "github.com/pulsemq/pulsemq/core"

// SetCatchUpTarget records the leader's log end the first time that a suspect replica learns it,
// since startup and in this epoch.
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

// WaitsForSuspects reports whether a majority of the base has responded, but too many are suspect.
func (s *State) WaitsForSuspects() bool {
	return s.role == roleOpening && !s.MayOpen() && s.majority(isBase, hasAnswered)
}

// CountSuspects counts suspects' promises, overriding rule 6. Entries that only absent replicas
// have are lost.
func (s *State) CountSuspects() {
	for i := range s.members {
		if p := &s.members[i]; p.flags&hasAnswered != 0 {
			p.flags |= hasPromised
		}
	}
}

// Diverges reports whether an entry would replace a committed one, which its leader has lost.
func (s *State) Diverges(e *Entry, log LogView) bool {
	return e.At.Index <= s.commit && has(log, e.Prev) && !has(log, e.At)
}

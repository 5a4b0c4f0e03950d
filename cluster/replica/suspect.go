package replica

import "github.com/pulsemq/pulsemq/core"

// Meet records the leader's log end the first time that a suspect replica learns it, since startup
// and in this epoch.
func (s *State) Meet(epoch core.Term, end core.Index) {
	if s.Suspect && epoch == s.Promise.Epoch && s.met == 0 {
		s.met = end + 1
	}
}

// Trust clears Suspect once the replica has caught up to the index recorded by Meet, and reports
// whether it did.
func (s *State) Trust() bool {
	if !s.Suspect || s.met == 0 || s.matched+1 < s.met {
		return false
	}
	s.Suspect, s.met = false, 0
	return true
}

// WaitsForSuspects reports whether a majority of the base has responded, but too many are suspect.
func (s *State) WaitsForSuspects() bool {
	return s.role == opens && !s.MayOpen() && s.majority(isBase, hasAnswered)
}

// CountSuspects counts suspects' promises, overriding rule 6. Entries that only absent replicas
// have are lost.
func (s *State) CountSuspects() {
	for i := range s.peers {
		if p := &s.peers[i]; p.is&hasAnswered != 0 {
			p.is |= hasPromised
		}
	}
}

// Diverges reports whether an entry would replace a committed one, which its leader has lost.
func (s *State) Diverges(e *Entry, log Marks) bool {
	return e.At.Index <= s.commit && has(log, e.Before) && !has(log, e.At)
}

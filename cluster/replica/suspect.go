package replica

import "github.com/pulsemq/pulsemq/core"

// Meet notes where the leader's log ended when a suspect replica first heard of it in this start
// and epoch.
func (s *State) Meet(epoch core.Term, end core.Index) {
	if s.Suspect && epoch == s.Promise.Epoch && s.met == 0 {
		s.met = end + 1
	}
}

// Trust ends the suspicion once everything is held that the leader had when they met.
func (s *State) Trust() bool {
	if !s.Suspect || s.met == 0 || s.matched+1 < s.met {
		return false
	}
	s.Suspect, s.met = false, 0
	return true
}

// WaitsForSuspects says that a majority of the base has answered, and too many of it are suspect.
func (s *State) WaitsForSuspects() bool {
	return s.role == opens && !s.MayOpen() && s.majority(isBase, hasAnswered)
}

// CountSuspects breaks the rule: entries that only absent replicas have kept are given up.
func (s *State) CountSuspects() {
	for i := range s.peers {
		if p := &s.peers[i]; p.is&hasAnswered != 0 {
			p.is |= hasPromised
		}
	}
}

// Diverges says that an entry would replace a committed one, which its leader has given up.
func (s *State) Diverges(e *Entry, log Marks) bool {
	return e.At.Index <= s.commit && has(log, e.Before) && !has(log, e.At)
}

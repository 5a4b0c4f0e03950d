package replica

import "github.com/pulsemq/pulsemq/core"

// Acked records that a follower has durably stored the log up to an index.
func (s *State) Acked(from core.NodeID, epoch core.Term, index core.Index) {
	if p := s.peer(from); s.role == leads && epoch == s.Promise.Epoch && p != nil {
		p.held = max(p.held, index)
	}
}

// Advance recomputes the commit index and reports whether it moved. Entries of earlier epochs are
// committed only together with this epoch's first entry.
func (s *State) Advance(log Marks) bool {
	if s.role != leads {
		return false
	}
	if s.Suspect && s.first > 0 && log.DurableIndex() >= s.first {
		s.Suspect = false // it has copied and stored the other replicas' entries
	}
	reached := s.reached(isVoter, log)
	if !s.active {
		reached = min(reached, s.reached(isBase, log))
	}
	if reached < s.first || reached <= s.commit {
		return false
	}
	s.commit = reached
	return true
}

// reached returns the highest index stored by a majority of the voters, or of the base.
func (s *State) reached(set standing, log Marks) core.Index {
	if self := s.peer(s.Node); self != nil {
		self.held = log.DurableIndex()
	}
	best := core.Index(0)
	peers := s.peers[:]
	for len(peers) > 0 && peers[len(peers)-1].node == 0 {
		peers = peers[:len(peers)-1]
	}
	for i := range peers {
		index, all, have := peers[i].held, 0, 0
		if index <= best || peers[i].is&set == 0 {
			continue
		}
		for j := range peers {
			if peers[j].is&set != 0 {
				all++
				if peers[j].held >= index {
					have++
				}
			}
		}
		if 2*have > all {
			best = index
		}
	}
	return best
}

// Report returns the epoch, and whether to tell the metadata that a majority of the voters has its
// first entry. That report makes the epoch active.
func (s *State) Report(log Marks) (core.Term, bool) {
	due := s.role == leads && !s.active && s.first > 0 &&
		s.reached(isVoter, log) >= s.first
	return s.Promise.Epoch, due
}

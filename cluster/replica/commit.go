package replica

import "github.com/pulsemq/pulsemq/core"

// Acked records that a follower has durably stored the log up to an index.
func (s *State) Acked(from core.NodeID, epoch core.Term, index core.Index) {
	if p := s.member(from); s.role == roleLeader && epoch == s.Promise.Epoch && p != nil {
		p.acked = max(p.acked, index)
	}
}

// AdvanceCommit recomputes the commit index and reports whether it moved. Entries of earlier epochs
// are committed only together with this epoch's first entry.
func (s *State) AdvanceCommit(log LogView) bool {
	if s.role != roleLeader {
		return false
	}
	if s.Suspect && s.epochStart > 0 && log.DurableIndex() >= s.epochStart {
		s.Suspect = false // it has copied and stored the other replicas' entries
	}
	reached := s.quorumIndex(isVoter, log)
	if !s.active {
		reached = min(reached, s.quorumIndex(isBase, log))
	}
	if reached < s.epochStart || reached <= s.commit {
		return false
	}
	s.commit = reached
	return true
}

// quorumIndex returns the highest index stored by a majority of the given set, which is either the
// current voters or those of the last active epoch (the base).
func (s *State) quorumIndex(set memberFlags, log LogView) core.Index {
	if self := s.member(s.Node); self != nil {
		self.acked = log.DurableIndex()
	}
	best := core.Index(0)
	peers := s.members[:]
	for len(peers) > 0 && peers[len(peers)-1].node == 0 {
		peers = peers[:len(peers)-1]
	}
	for i := range peers {
		index, all, have := peers[i].acked, 0, 0
		if index <= best || peers[i].flags&set == 0 {
			continue
		}
		for j := range peers {
			if peers[j].flags&set != 0 {
				all++
				if peers[j].acked >= index {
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

// ShouldActivate returns the epoch, and whether to tell the metadata that a majority of the voters
// has its first entry. That report makes the epoch active.
func (s *State) ShouldActivate(log LogView) (core.Term, bool) {
	due := s.role == roleLeader && !s.active && s.epochStart > 0 &&
		s.quorumIndex(isVoter, log) >= s.epochStart
	return s.Promise.Epoch, due
}

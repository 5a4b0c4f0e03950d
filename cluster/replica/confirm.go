package replica

import "github.com/pulsemq/pulsemq/core"

// A leader may have been replaced without knowing it. Before it reports the latest state or leases
// a record, it asks its replicas whether they have promised a later epoch.

// StartConfirmation starts counting confirmations. It returns false if the replica is not the
// leader, or does not yet know what earlier leaders committed.
func (s *State) StartConfirmation() bool {
	if s.role != roleLeader || s.commit < s.epochStart {
		return false
	}
	s.resetConfirmations()
	return true
}

func (s *State) resetConfirmations() {
	for i := range s.members {
		s.members[i].flags &^= hasConfirmed
	}
	if self := s.member(s.Node); self != nil {
		self.flags |= hasConfirmed
	}
}

// MayConfirm reports whether this replica can confirm that the leader of an epoch is still the
// leader. It can unless it has promised a later epoch. The leader needs confirmations before it
// reports the latest state, and repeats its request on each new connection.
func (s *State) MayConfirm(epoch core.Term) bool { return s.Promise.Epoch <= epoch }

// Confirmed counts a confirmation that another replica gave after StartConfirmation.
func (s *State) Confirmed(from core.NodeID, epoch core.Term) {
	if p := s.member(from); s.role == roleLeader && epoch == s.Promise.Epoch && p != nil {
		p.flags |= hasConfirmed
	}
}

// LeadershipConfirmed reports whether a quorum has confirmed. If so, this leader knew of every
// committed entry when StartConfirmation was called.
func (s *State) LeadershipConfirmed() bool {
	return s.role == roleLeader && s.majority(isVoter, hasConfirmed) &&
		(s.active || s.majority(isBase, hasConfirmed))
}

package replica

import "github.com/pulsemq/pulsemq/core"

// A leader may have been replaced without knowing it. Before it reports the latest state or leases
// a record, it asks its replicas whether they have promised a later epoch.

// Ask starts counting confirmations. It returns false if the replica is not the leader, or does not
// yet know what earlier leaders committed.
func (s *State) Ask() bool {
	if s.role != leads || s.commit < s.first {
		return false
	}
	for i := range s.peers {
		s.peers[i].is &^= hasConfirmed
	}
	if self := s.peer(s.Node); self != nil {
		self.is |= hasConfirmed
	}
	return true
}

// Confirm reports whether this replica has promised no later epoch, so that the epoch's leader may
// report the latest state. The request is repeated on each new connection.
func (s *State) Confirm(epoch core.Term) bool { return s.Promise.Epoch <= epoch }

// Confirmed counts a confirmation that another replica gave after Ask.
func (s *State) Confirmed(from core.NodeID, epoch core.Term) {
	if p := s.peer(from); s.role == leads && epoch == s.Promise.Epoch && p != nil {
		p.is |= hasConfirmed
	}
}

// KnowsNewest reports whether a quorum has confirmed. If so, this leader knew of every committed
// entry when Ask was called.
func (s *State) KnowsNewest() bool {
	return s.role == leads && s.majority(isVoter, hasConfirmed) &&
		(s.active || s.majority(isBase, hasConfirmed))
}

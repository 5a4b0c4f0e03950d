package replica

import "github.com/pulsemq/pulsemq/core"

// MayInstall reports whether a copy of a leader's log that ends at end may replace this replica's
// log: no later epoch was promised, and the copy is not older than the log.
func (s *State) MayInstall(epoch core.Term, leader core.NodeID, end Position, log LogView) bool {
	return s.acceptsLeader(epoch, leader) && !end.olderThan(log.Last())
}

// Installed records that a copy has replaced the log.
func (s *State) Installed(epoch core.Term, leader core.NodeID, end core.Index) {
	if epoch > s.Promise.Epoch {
		s.promise(epoch, leader)
	}
	s.matched = end
}

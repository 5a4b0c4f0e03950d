package replica

import "github.com/pulsemq/pulsemq/core"

// MayInstall reports whether a copy of a leader's log may replace this replica's log. The end
// argument is the copy's last position. The replica must not have promised a later epoch, and the
// copy must not be older than the replica's log.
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

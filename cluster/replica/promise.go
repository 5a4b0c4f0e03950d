package replica

import "github.com/pulsemq/pulsemq/core"

// Promise is a replica's commitment, stored with its log, to reject lower epochs and any other
// leader of the same epoch.
type Promise struct {
	Epoch  core.Term
	Leader core.NodeID
}

// Response is a replica's response to a leader that asked for its promise. It includes the position
// of the replica's last appended entry, durable or not.
type Response struct {
	Epoch   core.Term
	Last    Position
	Suspect bool
}

// Fence promises an epoch to its leader. It returns false if that conflicts with an existing
// promise. The response may be sent only once the promise is durable.
func (s *State) Fence(epoch core.Term, leader core.NodeID, log LogView) (Response, bool) {
	if !s.acceptsLeader(epoch, leader) {
		return Response{}, false
	}
	if epoch > s.Promise.Epoch {
		s.promise(epoch, leader)
	}
	return Response{Epoch: epoch, Last: log.Last(), Suspect: s.Suspect}, true
}

// acceptsLeader reports whether this replica still accepts messages from a leader of an epoch.
func (s *State) acceptsLeader(epoch core.Term, leader core.NodeID) bool {
	if epoch == s.Promise.Epoch {
		return leader == s.Promise.Leader && leader != s.Node
	}
	return epoch > s.Promise.Epoch
}

// promise binds the replica to an epoch and its leader.
func (s *State) promise(epoch core.Term, leader core.NodeID) {
	core.Assert(epoch >= s.Promise.Epoch, "a promised epoch must never decrease")
	s.becomeFollower()
	if epoch > s.Promise.Epoch {
		s.matched, s.catchUpTarget = 0, 0
	}
	s.Promise = Promise{Epoch: epoch, Leader: leader}
	s.latestEpoch = max(s.latestEpoch, epoch)
}

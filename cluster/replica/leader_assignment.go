package replica

import "github.com/pulsemq/pulsemq/core"

// LeaderAssignment is the metadata's record of a partition's leader. Epochs only increase, and any
// set of voters may follow any other.
type LeaderAssignment struct {
	Epoch  core.Term
	Leader core.NodeID
	Voters Voters
	// Base is the voters of the last active epoch, a majority of which has every committed entry.
	// For a new partition it is the initial voters.
	Base Voters
	// BaseReduced is set if a node was left out of Base because its data directory is being
	// replaced. Every majority of Base still includes a replica with all committed entries.
	// However, that replica may have the only copy of some of them.
	BaseReduced bool
	// Active is set once a majority of Voters has the epoch's first entry. From then on they are
	// the next epoch's Base.
	Active bool
	// Target is the planned set of voters. Those that do not vote yet are learners: they receive
	// the log but do not count toward a quorum.
	Target Voters
}

// Includes reports whether a node should keep a replica.
func (a *LeaderAssignment) Includes(node core.NodeID) bool {
	return a.Voters.Has(node) || a.Target.Has(node) || !a.Active && a.Base.Has(node)
}

// IsOnlyReplica reports whether a node has the partition's only replica. That means no other node
// is a voter or a planned voter, or is in Base while the epoch is not yet active. The node can
// decide this from its own durable metadata, even if that is stale, because it sends its log only
// to replicas listed there.
func (a *LeaderAssignment) IsOnlyReplica(node core.NodeID) bool {
	only := Voters{node}
	return a.Voters == only && a.Target.Count() == 0 && (a.Active || a.Base == only)
}

// AssignLeader accepts a leader assignment of this node as leader. On success, the node has made
// the same promise that it will ask of the other replicas: to reject leaders of earlier epochs. Its
// own promise must be durable before it asks them.
//
// AssignLeader returns false if the leader assignment is stale, or if this node has already
// promised that epoch or a later one. A log entry from such an epoch counts as a promise, because a
// crash may have lost the promise itself.
func (s *State) AssignLeader(a LeaderAssignment, log LogView) bool {
	if a.Leader != s.Node || a.Epoch <= s.Promise.Epoch || a.Epoch <= log.Last().Term ||
		a.Epoch < s.latestEpoch {
		return false
	}
	s.promise(a.Epoch, s.Node)
	s.role = roleOpening
	s.addMembers(&a.Voters, isVoter)
	s.addMembers(&a.Base, isBase)
	if self := s.member(s.Node); self != nil {
		if self.flags |= hasResponded; !s.Suspect {
			self.flags |= hasPromised
		}
	}
	return true
}

// addMembers adds the nodes of a set to members, after those of earlier sets.
func (s *State) addMembers(set *Voters, is memberFlags) {
	for _, node := range set {
		if node == 0 {
			break
		}
		p := s.member(node)
		if p == nil {
			p = s.member(0) // the first unused slot
			p.node = node
		}
		p.flags |= is
	}
}

// Activate records that the metadata has marked an epoch active.
func (s *State) Activate(a LeaderAssignment) {
	s.latestEpoch = max(s.latestEpoch, a.Epoch)
	if s.role == roleLeader && s.Promise.Epoch == a.Epoch {
		s.active = true
	}
}

// HasResigned reports whether this replica was assigned to an epoch that it will never lead again.
func (s *State) HasResigned(a LeaderAssignment) bool {
	return a.Leader == s.Node && (s.role == roleFollower || s.Promise.Epoch != a.Epoch)
}

// Leave reports whether this replica's directory may be deleted. That requires an active epoch that
// excludes the replica, and the replica must not have promised a later epoch. Afterward the replica
// keeps rejecting the leaders of the active epoch and of all earlier ones, so the deletion breaks
// none of its promises.
func (s *State) Leave(a LeaderAssignment) bool {
	if !a.Active || a.Voters.Has(s.Node) || a.Epoch < s.latestEpoch || a.Epoch < s.Promise.Epoch ||
		s.role != roleFollower || a.Target.Has(s.Node) {
		return false
	}
	s.promise(a.Epoch, 0) // promised to no node, so that this epoch's leader is rejected too
	s.commit, s.matched = 0, 0
	return true
}

package replica

import "github.com/pulsemq/pulsemq/core"

// State is one replica's protocol state: its promise, its leader and its commit index. It
// implements the rules in the package comment and only makes decisions. The caller does the writes,
// fsyncs and sends that the results call for.
//
// State is comparable, so that a test can visit every state that a few replicas can reach.
//
// Invariants: matched and commit are indexes of the log. A replica that opens or leads an epoch
// has promised it to itself.
type State struct {
	Node    core.NodeID
	Promise Promise
	// Suspect is set if the log may lack entries that this replica has acknowledged.
	Suspect bool

	role        role
	active      bool      // the epoch that it leads is active
	latestEpoch core.Term // the newest epoch that it has heard of
	// matched is the last index known to match the log of the promised epoch's leader.
	matched core.Index
	commit  core.Index
	// catchUpTarget tells a suspect replica how far it must catch up to stop being suspect. It is 1
	// plus the leader's last index at the time when the replica first learned that index, and 0
	// until then.
	catchUpTarget core.Index
	epochStart    core.Index // the entry that opened the epoch that it leads
	members       [2 * VotersMax]quorumMember
}

type role uint8

const (
	roleFollower role = iota
	roleOpening       // assigned, and collecting promises
	roleLeader
)

// quorumMember is a leader's view of a voter or base replica, including itself. Unused slots come
// last and have node 0.
type quorumMember struct {
	node  core.NodeID
	flags memberFlags
	acked core.Index // acknowledged as durable
}

// memberFlags is a set of flags about a quorumMember.
type memberFlags uint8

const (
	isVoter memberFlags = 1 << iota
	isBase
	hasPromised // and is not suspect
	hasResponded
	hasConfirmed
)

// NewState returns the state after startup, built only from what is on disk. suspect means that the
// log may lack acknowledged entries.
func NewState(node core.NodeID, saved Promise, suspect bool) State {
	return State{Node: node, Promise: saved, Suspect: suspect, latestEpoch: saved.Epoch}
}

// IsLeader reports whether this replica has opened its epoch and may append.
func (s *State) IsLeader() bool { return s.role == roleLeader }

// IsOpening reports whether this replica is assigned and waiting for promises.
func (s *State) IsOpening() bool { return s.role == roleOpening }

// becomeFollower makes the replica a follower.
func (s *State) becomeFollower() {
	s.role, s.active, s.epochStart, s.members = roleFollower, false, 0, [2 * VotersMax]quorumMember{}
}

// member returns the voter or base replica on a node, or nil.
func (s *State) member(node core.NodeID) *quorumMember {
	for i := range s.members {
		if s.members[i].node == node {
			return &s.members[i]
		}
	}
	return nil
}

// majority looks at the members that have the flag given as set. It reports whether more than half
// of them also have the flag given as done.
func (s *State) majority(set, done memberFlags) bool {
	all, have := s.count(set, done)
	return 2*have > all
}

// The all method is like majority, but requires the done flag of every member of the set. It
// returns false for an empty set.
func (s *State) all(set, done memberFlags) bool {
	all, have := s.count(set, done)
	return all > 0 && have == all
}

// count returns the size of a set, and how many of its members have the flag done.
func (s *State) count(set, done memberFlags) (all, have int) {
	for i := range s.members {
		if is := s.members[i].flags; is&set != 0 {
			all++
			if is&done != 0 {
				have++
			}
		}
	}
	return all, have
}

// Voters returns the voters of the epoch that this replica opens or leads.
func (s *State) Voters() (v Voters) {
	n := 0
	for i := range s.members {
		if s.members[i].flags&isVoter != 0 {
			v[n] = s.members[i].node
			n++
		}
	}
	return v
}

func (s *State) isVoter(node core.NodeID) bool {
	p := s.member(node)
	return p != nil && p.flags&isVoter != 0
}

// Resign stops opening or leading the epoch. The replica never leads that epoch again.
func (s *State) Resign() { s.becomeFollower() }

// HasQuorum reports whether a leader reaches a majority of the voters and, until the epoch is
// active, of the base.
func (s *State) HasQuorum(reached func(core.NodeID) bool) bool {
	voters, base := 0, 0 // reachable minus unreachable
	for i := range s.members {
		p := &s.members[i]
		if p.node == 0 {
			break
		}
		one := -1
		if reached(p.node) {
			one = 1
		}
		if p.flags&isVoter != 0 {
			voters += one
		}
		if p.flags&isBase != 0 {
			base += one
		}
	}
	return voters > 0 && (s.active || base > 0)
}

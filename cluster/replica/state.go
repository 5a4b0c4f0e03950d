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

	role   role
	active bool      // the epoch that it leads is active
	known  core.Term // the newest epoch that it has heard of
	// matched is the last index known to match the log of the promised epoch's leader.
	matched core.Index
	commit  core.Index
	// met is the leader's last index when a suspect first learned it, plus one, or 0 until then.
	met   core.Index
	first core.Index // the entry that opened the epoch that it leads
	peers [2 * VotersMax]peer
}

type role uint8

const (
	follows role = iota
	opens        // appointed, and collecting promises
	leads
)

// peer is a leader's view of a voter or base replica, including itself. Unused slots come last and
// have node 0.
type peer struct {
	node core.NodeID
	is   standing
	held core.Index // acknowledged as durable
}

// standing is a set of flags about a peer.
type standing uint8

const (
	isVoter standing = 1 << iota
	isBase
	hasPromised // and is not suspect
	hasAnswered
	hasConfirmed
)

// Restart returns the state after startup, built only from what is on disk. suspect means that the
// log may lack acknowledged entries.
func Restart(node core.NodeID, kept Promise, suspect bool) State {
	return State{Node: node, Promise: kept, Suspect: suspect, known: kept.Epoch}
}

// Leads reports whether this replica has opened its epoch and may append.
func (s *State) Leads() bool { return s.role == leads }

// Opens reports whether this replica is appointed and waiting for promises.
func (s *State) Opens() bool { return s.role == opens }

// CommittedIndex returns the commit index.
func (s *State) CommittedIndex() core.Index { return s.commit }

// follow makes the replica a follower.
func (s *State) follow() {
	s.role, s.active, s.first, s.peers = follows, false, 0, [2 * VotersMax]peer{}
}

// peer returns the voter or base replica on a node, or nil.
func (s *State) peer(node core.NodeID) *peer {
	for i := range s.peers {
		if s.peers[i].node == node {
			return &s.peers[i]
		}
	}
	return nil
}

// majority reports whether more than half of the peers in set have the flag done.
func (s *State) majority(set, done standing) bool {
	all, have := 0, 0
	for i := range s.peers {
		if is := s.peers[i].is; is&set != 0 {
			all++
			if is&done != 0 {
				have++
			}
		}
	}
	return 2*have > all
}

// all reports whether set is not empty and all its peers have the flag done.
func (s *State) all(set, done standing) bool {
	some := false
	for i := range s.peers {
		if is := s.peers[i].is; is&set != 0 {
			if some = is&done != 0; !some {
				return false
			}
		}
	}
	return some
}

// Voters returns the voters of the epoch that this replica opens or leads.
func (s *State) Voters() (v Voters) {
	n := 0
	for i := range s.peers {
		if s.peers[i].is&isVoter != 0 {
			v[n] = s.peers[i].node
			n++
		}
	}
	return v
}

func (s *State) isVoter(node core.NodeID) bool {
	p := s.peer(node)
	return p != nil && p.is&isVoter != 0
}

// Resign stops opening or leading the epoch. The replica never leads that epoch again.
func (s *State) Resign() { s.follow() }

// Reaches reports whether a leader reaches a majority of the voters and, until the epoch is active,
// of the base.
func (s *State) Reaches(reached func(core.NodeID) bool) bool {
	voters, base := 0, 0 // reachable minus unreachable
	for i := range s.peers {
		p := &s.peers[i]
		if p.node == 0 {
			break
		}
		one := -1
		if reached(p.node) {
			one = 1
		}
		if p.is&isVoter != 0 {
			voters += one
		}
		if p.is&isBase != 0 {
			base += one
		}
	}
	return voters > 0 && (s.active || base > 0)
}

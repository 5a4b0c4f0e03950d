package replica

import "github.com/pulsemq/pulsemq/core"

// State is what one replica of a partition knows of its replication: what it has promised, who
// leads, what is committed. It holds the rules of the package comment, and it decides only: who
// has it writes, syncs and sends what the answers of its methods ask for.
//
// Everything in it is comparable, so that a test can visit every state that a few replicas can
// reach together.
//
// Invariants: matched and commit are indexes of the log. A replica that opens or leads an epoch
// has promised it to itself.
type State struct {
	Node    core.NodeID
	Promise Promise
	// Suspect: the log may lack entries that this replica has acknowledged.
	Suspect bool

	role   role
	active bool      // the epoch that it leads is active
	known  core.Term // the newest epoch that it has heard of
	// matched is the last entry that was found to be the leader's, of the promised epoch.
	matched core.Index
	commit  core.Index
	// met is where the leader's log ended when a suspect first heard of it, plus one; 0: it has
	// not.
	met   core.Index
	first core.Index // the entry that opened the epoch that it leads
	peers [2 * VotersMax]peer
}

type role uint8

const (
	follows role = iota
	opens        // appointed, and asks for promises
	leads
)

// peer is what a leader knows of a replica that counts in its epoch, itself included. The unused
// ones at the end have no node.
type peer struct {
	node core.NodeID
	is   standing
	held core.Index // acknowledged as durable
}

// standing is a set of what is so of a peer.
type standing uint8

const (
	isVoter standing = 1 << iota
	isBase
	hasPromised // and is no suspect
	hasAnswered
	hasConfirmed
)

// Restart is the state after a start: what the disk has kept, and nothing else. suspect says that
// the log may lack entries that were acknowledged.
func Restart(node core.NodeID, kept Promise, suspect bool) State {
	return State{Node: node, Promise: kept, Suspect: suspect, known: kept.Epoch}
}

// Leads says whether this replica has opened its epoch and may append.
func (s *State) Leads() bool { return s.role == leads }

// Opens says whether it waits for promises.
func (s *State) Opens() bool { return s.role == opens }

// CommittedIndex is up to where the log stays.
func (s *State) CommittedIndex() core.Index { return s.commit }

// follow ends what a replica opens or leads.
func (s *State) follow() {
	s.role, s.active, s.first, s.peers = follows, false, 0, [2 * VotersMax]peer{}
}

// peer finds a replica that counts in the epoch; nil: it does not.
func (s *State) peer(node core.NodeID) *peer {
	for i := range s.peers {
		if s.peers[i].node == node {
			return &s.peers[i]
		}
	}
	return nil
}

// majority says whether more than half of the voters, or of the base, have done something.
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

// all says whether each of the voters, or of the base, has done something.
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

// Voters are those of the epoch that this replica opens or leads.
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

// Resign ends what this replica opens or leads. It does not lead that epoch again.
func (s *State) Resign() { s.follow() }

// Reaches says whether a leader reaches a majority of those that count in its epoch.
func (s *State) Reaches(reached func(core.NodeID) bool) bool {
	voters, base := 0, 0 // those reached less those that are not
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

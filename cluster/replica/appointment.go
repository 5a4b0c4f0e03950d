package replica

import "github.com/pulsemq/pulsemq/core"

// Appointment is the metadata's word on who leads a partition. Epochs only rise, and any set of
// voters may follow any other.
type Appointment struct {
	Epoch  core.Term
	Leader core.NodeID
	Voters Voters
	// Base are the voters of the last active epoch: a majority of them holds everything that was
	// committed. Of a new partition they are its first voters.
	Base Voters
	// Active says that a majority of Voters holds the epoch's first entry. From then on they are
	// the next epoch's Base.
	Active bool
	// Target are the voters that are planned. Those that do not vote yet are learners: they are
	// sent the log, and count for nothing.
	Target Voters
}

// Includes says whether a node is to keep a replica.
func (a *Appointment) Includes(node core.NodeID) bool {
	return a.Voters.Has(node) || a.Target.Has(node) || !a.Active && a.Base.Has(node)
}

// Sole says that a node has the only replica: no other counts, has to be asked or is planned. A
// node's own durable metadata are new enough for this, since it fills no other before they plan it.
func (a *Appointment) Sole(node core.NodeID) bool {
	only := Voters{node}
	return a.Voters == only && a.Target.Count() == 0 && (a.Active || a.Base == only)
}

// Appoint takes the metadata's word that this node is to lead. False: it is too old, or this node
// has promised that epoch or a later one, or has entries of it: a crash may have lost the promise
// that came with them. Else the new promise has to be durable before others are asked for theirs.
func (s *State) Appoint(a Appointment, log Marks) bool {
	if a.Leader != s.Node || a.Epoch <= s.Promise.Epoch || a.Epoch <= log.Last().Term ||
		a.Epoch < s.known {
		return false
	}
	s.promise(a.Epoch, s.Node)
	s.role = opens
	s.count(&a.Voters, isVoter)
	s.count(&a.Base, isBase)
	if self := s.peer(s.Node); self != nil {
		if self.is |= hasAnswered; !s.Suspect {
			self.is |= hasPromised
		}
	}
	return true
}

// count makes the nodes of a set peers, the first set's first.
func (s *State) count(set *Voters, is standing) {
	for _, node := range set {
		if node == 0 {
			break
		}
		p := s.peer(node)
		if p == nil {
			p = s.peer(0) // the first that is unused
			p.node = node
		}
		p.is |= is
	}
}

// Activate takes the metadata's word that an epoch is active.
func (s *State) Activate(a Appointment) {
	s.known = max(s.known, a.Epoch)
	if s.role == leads && s.Promise.Epoch == a.Epoch {
		s.active = true
	}
}

// HasResigned says that this replica does not lead an epoch to which it was appointed, and never
// will.
func (s *State) HasResigned(a Appointment) bool {
	return a.Leader == s.Node && (s.role == follows || s.Promise.Epoch != a.Epoch)
}

// Leave says whether the folder of a replica may go: an epoch without it is active, and it has
// promised nothing later. That epoch and all below stay refused, so the promise is kept.
func (s *State) Leave(a Appointment) bool {
	if !a.Active || a.Voters.Has(s.Node) || a.Epoch < s.known || a.Epoch < s.Promise.Epoch ||
		s.role != follows || a.Target.Has(s.Node) {
		return false
	}
	s.promise(a.Epoch, 0) // nobody's: its leader has nothing to say here any more
	s.commit, s.matched = 0, 0
	return true
}

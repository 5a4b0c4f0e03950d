package replica

import "github.com/pulsemq/pulsemq/core"

// RecordPromise handles another replica's response to a request for a promise. If the result is
// true, that replica has a newer log: the caller must copy the missing entries and call
// RecordPromise again.
//
// If that log has entries of a later epoch, this replica gives up its own epoch without opening it.
// The entries prove that the later epoch exists, even if the other replica lost its promise for
// that epoch in a crash.
func (s *State) RecordPromise(from core.NodeID, a Response, log LogView) (newer bool) {
	p := s.member(from)
	if s.role != roleOpening || a.Epoch != s.Promise.Epoch || p == nil {
		return false
	}
	if a.Last.Term > s.Promise.Epoch {
		s.becomeFollower()
		return false
	}
	if log.Last().olderThan(a.Last) {
		return true
	}
	if p.flags |= hasResponded; !a.Suspect {
		p.flags |= hasPromised
	}
	return false
}

// AcceptTailEntry decides what a new leader does with an entry that it copies while opening its
// epoch. The entry comes from a replica that has promised the epoch and has a newer log. Accepting
// it never truncates a committed entry, because the newer log has all committed entries too.
func (s *State) AcceptTailEntry(e *Entry, log LogView) Verdict {
	if s.role != roleOpening || e.Epoch != s.Promise.Epoch {
		return VerdictFenced
	}
	return s.classify(e, log)
}

// MayOpen reports whether the leader may append its epoch's first entry. It needs promises from a
// majority of the base (the voters of the last active epoch), not counting replicas that may have
// lost entries. If the whole base has responded, those replicas count too, because there is no
// other replica that could have more entries.
func (s *State) MayOpen() bool {
	return s.role == roleOpening && (s.majority(isBase, hasPromised) || s.all(isBase, hasResponded))
}

// Open starts leading. first is the index of the epoch's first entry.
func (s *State) Open(first core.Index) {
	core.Assert(s.MayOpen(), "a replica must have the required promises before it opens an epoch")
	s.role, s.epochStart = roleLeader, first
}

// LostTail records that the disk lost entries that were not durable. The argument is the index
// at which the log now ends. The lost indexes must not be reused in this epoch, so a leader
// resigns. If other replicas committed the lost entries, this replica gets them back from those
// replicas.
func (s *State) LostTail(last core.Index) (resigned bool) {
	s.commit, s.matched = min(s.commit, last), min(s.matched, last)
	resigned = s.role != roleFollower
	s.becomeFollower()
	return resigned
}

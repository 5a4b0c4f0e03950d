package replica

import "github.com/pulsemq/pulsemq/core"

// RecordPromise handles another replica's response. If newer is true, that replica has a newer
// log: the caller must copy its tail and call RecordPromise again. A log with entries of a later
// epoch ends this epoch before it opens, even if a crash lost the promise that came with them.
func (s *State) RecordPromise(from core.NodeID, a Answer, log LogView) (newer bool) {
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
	if p.flags |= hasAnswered; !a.Suspect {
		p.flags |= hasPromised
	}
	return false
}

// AcceptTailEntry decides what a replica that is opening an epoch does with an entry from the newer
// log of a replica that has promised. No committed entry is truncated, because the newer log has
// them too.
func (s *State) AcceptTailEntry(e *Entry, log LogView) Verdict {
	if s.role != roleOpening || e.Epoch != s.Promise.Epoch {
		return VerdictFenced
	}
	return s.classify(e, log)
}

// MayOpen reports whether enough of the base has promised for the leader to append the epoch's
// first entry. Responses from the whole base suffice even if they are suspect, because no other
// replica can have more.
func (s *State) MayOpen() bool {
	return s.role == roleOpening && (s.majority(isBase, hasPromised) || s.all(isBase, hasAnswered))
}

// Open starts leading. first is the index of the epoch's first entry.
func (s *State) Open(first core.Index) {
	core.Assert(s.MayOpen(), "a replica must have the required promises before it opens an epoch")
	s.role, s.epochStart = roleLeader, first
}

// LostTail records that the disk lost entries that were not durable, and the log now ends at last.
// Their indexes must not be reused in this epoch, so a leader resigns. If other replicas committed
// the lost entries, this one gets them back from there.
func (s *State) LostTail(last core.Index) (resigned bool) {
	s.commit, s.matched = min(s.commit, last), min(s.matched, last)
	resigned = s.role != roleFollower
	s.becomeFollower()
	return resigned
}

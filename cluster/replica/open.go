package replica

import "github.com/pulsemq/pulsemq/core"

// Heard takes another replica's answer. behind says that it has a newer log: its tail has to be
// copied first, and the answer to be given again. A log with entries of a later epoch ends this
// one before it is opened, also when a crash has lost the promise that came with them.
func (s *State) Heard(from core.NodeID, a Answer, log Marks) (behind bool) {
	p := s.peer(from)
	if s.role != opens || a.Epoch != s.Promise.Epoch || p == nil {
		return false
	}
	if a.Last.Term > s.Promise.Epoch {
		s.follow()
		return false
	}
	if log.Last().before(a.Last) {
		return true
	}
	if p.is |= hasAnswered; !a.Suspect {
		p.is |= hasPromised
	}
	return false
}

// Copy says what a replica that opens an epoch does with an entry of a newer log, which a replica
// that has promised has sent. Nothing committed is cut: the newer log holds it too.
func (s *State) Copy(e *Entry, log Marks) Verdict {
	if s.role != opens || e.Epoch != s.Promise.Epoch {
		return Refused
	}
	return s.place(e, log)
}

// MayOpen says that enough of the base have promised: the leader appends the entry that opens its
// epoch. All of them are enough even when they are suspect, since there is nobody else who could
// know more.
func (s *State) MayOpen() bool {
	return s.role == opens && (s.majority(isBase, hasPromised) || s.all(isBase, hasAnswered))
}

// Open begins to lead, with the first entry of the epoch at an index.
func (s *State) Open(first core.Index) {
	core.Assert(s.MayOpen(), "a replica must have the required promises before it opens an epoch")
	s.role, s.first = leads, first
}

// LostTail says that the disk has lost entries that were not durable, and the log ends at last now.
// Their indexes must not be used again in this epoch, so the replica leads no longer. Others may
// have committed what was lost here: it comes back from them.
func (s *State) LostTail(last core.Index) (resigned bool) {
	s.commit, s.matched = min(s.commit, last), min(s.matched, last)
	resigned = s.role != follows
	s.follow()
	return resigned
}

package replica

import "github.com/pulsemq/pulsemq/core"

// Entry is the header sent with a log entry.
type Entry struct {
	Epoch  core.Term // of the leader that sends it
	Leader core.NodeID
	Before Position // of the entry before it
	At     Position
}

// Verdict is what a replica does with an entry.
type Verdict uint8

const (
	// Refused means that the entry's leader is fenced by a promise.
	Refused Verdict = iota
	// Missing means that the preceding entry is absent or differs. The leader must find where the
	// logs diverge.
	Missing
	// Held means that the entry is already in the log.
	Held
	// Append means that the entry goes at the end of the log.
	Append
	// Replace means that the log must first be truncated to the preceding entry.
	Replace
)

// Take decides what a follower does with an entry. Any promise that the entry implies must be
// durable before the entry is acknowledged. Call Took once the entry is in the log.
func (s *State) Take(e *Entry, log Marks) Verdict {
	if !s.takes(e.Epoch, e.Leader) {
		return Refused
	}
	verdict := s.place(e, log)
	if verdict != Missing && e.Epoch > s.Promise.Epoch {
		s.promise(e.Epoch, e.Leader)
	}
	return verdict
}

// place decides where an entry belongs. A log is truncated only where terms differ, never because a
// late message is short.
func (s *State) place(e *Entry, log Marks) Verdict {
	switch {
	case !has(log, e.Before):
		return Missing
	case e.At.Index > log.Last().Index:
		return Append
	case log.TermAt(e.At.Index) == e.At.Term:
		return Held
	}
	core.Assert(e.At.Index > s.commit, "committed entries must never be truncated")
	return Replace
}

// Took records that the log matches the leader's up to and including index.
func (s *State) Took(index core.Index) { s.matched = max(s.matched, index) }

// Match compares the log with a position in the leader's log, such as its end. A log that has that
// entry has all earlier ones too.
func (s *State) Match(epoch core.Term, leader core.NodeID, at Position, log Marks) {
	if epoch == s.Promise.Epoch && s.takes(epoch, leader) && has(log, at) {
		s.Took(at.Index)
	}
}

// Ack returns the promised epoch and the highest index that a follower may acknowledge in it.
func (s *State) Ack(log Marks) (core.Term, core.Index) {
	return s.Promise.Epoch, min(s.matched, log.DurableIndex())
}

// Commit adopts the leader's commit index, as far as this log is known to match the leader's. It
// reports whether the commit index moved.
func (s *State) Commit(epoch core.Term, leader core.NodeID, index core.Index) bool {
	if epoch != s.Promise.Epoch || leader != s.Promise.Leader || s.role != follows {
		return false
	}
	index = min(index, s.matched)
	if index <= s.commit {
		return false
	}
	s.commit = index
	return true
}

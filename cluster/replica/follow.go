package replica

import "github.com/pulsemq/pulsemq/core"

// Entry is the header sent with a log entry.
type Entry struct {
	Epoch  core.Term // of the leader that sends it
	Leader core.NodeID
	Prev   Position // of the entry before it
	At     Position
}

// Verdict is what a replica does with an entry.
type Verdict uint8

const (
	// VerdictFenced means that the entry's leader is fenced by a promise.
	VerdictFenced Verdict = iota
	// VerdictMismatch means that the preceding entry is absent or differs. The leader must find
	// where the logs diverge.
	VerdictMismatch
	// VerdictDuplicate means that the entry is already in the log.
	VerdictDuplicate
	// VerdictAppend means that the entry goes at the end of the log.
	VerdictAppend
	// VerdictReplace means that the log must first be truncated to the preceding entry.
	VerdictReplace
)

// AcceptEntry decides what a follower does with an entry. Any promise that the entry implies must
// be durable before the entry is acknowledged. Call MarkMatched once the entry is in the log.
func (s *State) AcceptEntry(e *Entry, log LogView) Verdict {
	if !s.acceptsLeader(e.Epoch, e.Leader) {
		return VerdictFenced
	}
	verdict := s.classify(e, log)
	if verdict != VerdictMismatch && e.Epoch > s.Promise.Epoch {
		s.promise(e.Epoch, e.Leader)
	}
	return verdict
}

// classify decides where an entry belongs. The log is truncated only if it has an entry with a
// different term at that index. A delayed message with older entries never truncates it.
func (s *State) classify(e *Entry, log LogView) Verdict {
	switch {
	case !has(log, e.Prev):
		return VerdictMismatch
	case e.At.Index > log.Last().Index:
		return VerdictAppend
	case log.TermAt(e.At.Index) == e.At.Term:
		return VerdictDuplicate
	}
	core.Assert(e.At.Index > s.commit, "committed entries must never be truncated")
	return VerdictReplace
}

// MarkMatched records that the log matches the leader's up to and including index.
func (s *State) MarkMatched(index core.Index) { s.matched = max(s.matched, index) }

// Match compares the log with a position in the leader's log, such as its end. A log that has that
// entry has all earlier ones too.
func (s *State) Match(epoch core.Term, leader core.NodeID, at Position, log LogView) {
	if epoch == s.Promise.Epoch && s.acceptsLeader(epoch, leader) && has(log, at) {
		s.MarkMatched(at.Index)
	}
}

// Ack returns the promised epoch and the highest index that a follower may acknowledge in it.
func (s *State) Ack(log LogView) (core.Term, core.Index) {
	return s.Promise.Epoch, min(s.matched, log.DurableIndex())
}

// Commit adopts the leader's commit index, as far as this log is known to match the leader's. It
// reports whether the commit index moved.
func (s *State) Commit(epoch core.Term, leader core.NodeID, index core.Index) bool {
	if epoch != s.Promise.Epoch || leader != s.Promise.Leader || s.role != roleFollower {
		return false
	}
	index = min(index, s.matched)
	if index <= s.commit {
		return false
	}
	s.commit = index
	return true
}

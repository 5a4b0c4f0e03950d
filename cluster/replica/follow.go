package replica

import "github.com/pulsemq/pulsemq/core"

// Entry is what travels before an entry of the log.
type Entry struct {
	Epoch  core.Term // of the leader that sends it
	Leader core.NodeID
	Before Position // of the entry before it
	At     Position
}

// Verdict is what becomes of an entry.
type Verdict uint8

const (
	// Refused: a later promise stands against its leader.
	Refused Verdict = iota
	// Missing: the entry before it is another one, or none. The leader looks for where the logs
	// part.
	Missing
	// Held: it is in the log already.
	Held
	// Append: it goes to the end of the log.
	Append
	// Replace: the log has to be cut to the entry before it first.
	Replace
)

// Take says what a follower does with an entry. The promise that may come with it has to be durable
// before the entry is acknowledged. Once the log holds the entry, Took says so.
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

// place finds where an entry belongs. A log is cut only where terms differ, and never because a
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

// Took says that the log holds an entry of the leader, and with it everything before.
func (s *State) Took(index core.Index) { s.matched = max(s.matched, index) }

// Match takes a leader's word on where its log ends, or on any entry of it: a log that has that
// entry has all before it.
func (s *State) Match(epoch core.Term, leader core.NodeID, at Position, log Marks) {
	if epoch == s.Promise.Epoch && s.takes(epoch, leader) && has(log, at) {
		s.Took(at.Index)
	}
}

// Ack is up to where a follower may acknowledge the log of its epoch's leader.
func (s *State) Ack(log Marks) (core.Term, core.Index) {
	return s.Promise.Epoch, min(s.matched, log.DurableIndex())
}

// Commit takes a leader's word on what is committed, as far as the log is known to be the leader's.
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

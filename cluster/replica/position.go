package replica

import "github.com/pulsemq/pulsemq/core"

// Position identifies an entry, or the end of a log. The log with the higher term is newer, and
// within a term the one with the higher index.
type Position struct {
	Term  core.Term
	Index core.Index
}

func (p Position) olderThan(o Position) bool {
	return p.Term < o.Term || p.Term == o.Term && p.Index < o.Index
}

// LogView is the read-only view of a log that State needs.
type LogView interface {
	// Last returns the position of the last appended entry, durable or not.
	Last() Position
	// TermAt returns the term of the entry at an index, or 0 for index 0 and past the end.
	TermAt(core.Index) core.Term
	// DurableIndex returns the last index stored at the topic's durability.
	DurableIndex() core.Index
}

// has reports whether a log contains a position. Every log contains the zero position.
func has(log LogView, at Position) bool {
	return at.Index <= log.Last().Index && log.TermAt(at.Index) == at.Term
}

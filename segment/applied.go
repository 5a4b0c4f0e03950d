package segment

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// This file describes a log as far as its owner has replayed it. The log must be replicated or have
// LogOptions.ReplayDurable.

// AppliedOffset returns the offset after the entry at AppliedIndex.
func (l *Log) AppliedOffset() core.Offset {
	if l.replica == nil {
		return l.durable
	}
	return l.replica.appliedOffset
}

// DecidedOffset returns the offset below which the records are applied, and belong to no open
// transaction.
func (l *Log) DecidedOffset() core.Offset {
	if recent, stable := l.transactions(); recent != nil {
		return min(l.AppliedOffset(), max(stable, l.start))
	}
	return l.AppliedOffset()
}

// AppliedBytes returns the size of the data frames that have been applied since the log was opened.
func (l *Log) AppliedBytes() int64 { return l.applier.dataBytes }

// AppliedState returns the log's state at AppliedIndex, without the owner's part.
func (l *Log) AppliedState() *format.State {
	state := &format.State{Index: l.AppliedIndex(), NextOffset: l.AppliedOffset(), LogStart: l.start,
		KnownTrim: l.KnownTrim(), Epochs: l.epochs.Clone()}
	state.Epochs.Truncate(state.Index + 1)
	last, _ := state.Epochs.Last()
	state.Term = last.Term
	return state
}

// Sync requests an fsync of all of a log's entries, so that they are applied soon at any durability.
func (s *Store) Sync(l *Log) {
	if l.state == logServing && l.pending.count > 0 {
		s.logs.requestSyncAll(l)
		s.logs.kick(l)
	}
}

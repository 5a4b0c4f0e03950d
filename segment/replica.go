package segment

import (
	"github.com/pulsemq/pulsemq/core"
)

// ReplicaOwner is the owner of a log with LogOptions.Replicated. Its state reflects the applied
// index. Replay receives every frame, local or replicated, once it is committed and locally
// durable, and Snapshot returns the state that Restore and Replay have built.
type ReplicaOwner interface {
	LogOwner
	// FrameClosed is called from Store.Flush, in order, for each log entry that this replica
	// appends as the leader of the current epoch. The frame argument points into slab. If the entry
	// has at least core.DirectWriteBytesMin bytes, it stays intact as long as the owner retains
	// slab.
	FrameClosed(term core.Term, index core.Index, frame []byte, slab *core.Slab)
}

// logApplier passes a log's frames to its owner once they are committed and durable. In a log that
// is not replicated, every durable frame is committed.
type logApplier struct {
	commit, applied             core.Index
	commitOffset, appliedOffset core.Offset // the offsets after those entries
	unapplied                   unappliedFrames
	dataBytes                   int64 // of the data frames applied since the log was opened
	applying                    bool
	pendingSnapshot             *stateJob // a snapshot waiting for its index to be applied
}

// logReplica is the additional state of a replicated log.
//
// Invariants: applied <= commit <= Log.index, and applied <= Log.durableIndex.
type logReplica struct {
	owner      ReplicaOwner
	epochStart core.Index // the entry that opened the epoch that this replica leads

	logApplier

	promise Promise // the latest one requested or recovered
	suspect bool
	trustAt core.Index // the suspect flag stays on disk until this index is durable; 0 if none

	backlogIndex    core.Index // the entry that AllowBacklog has allowed
	backlogRejected bool       // that entry did not fit, and Tick has yet to try resetTrimmed
	setAside        bool
	pendingStart    core.Offset // the log start that AdvanceFollowerStart is making durable; 0 if none

	// queuedCheckpoints counts the checkpoints that are waiting for a journal write.
	// unsyncedCheckpoints counts the checkpoints that are not durable yet.
	queuedCheckpoints, unsyncedCheckpoints int
	predecessor                            *Log // a dropped log of this partition whose directory still exists
	paused                                 bool // accepts no frames while its files are being changed

	copy *Copy // the incoming copy, until its directory is gone
	// copyKeepsStart is set after a copy has lacked records of this log. The next one begins where the log does.
	copyKeepsStart bool
}

// closedFrame is a frame that has not been passed to ReplicaOwner.FrameClosed yet.
type closedFrame struct {
	log   *Log
	frame []byte
	slab  *core.Slab // holds its own reference
}

// lastTerm returns the term of the log's last frame; 0 without one.
func (l *Log) lastTerm() core.Term {
	last, _ := l.epochs.Last()
	return last.Term
}

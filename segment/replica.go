package segment

import (
	"github.com/pulsemq/pulsemq/core"
)

// ReplicaOwner is the owner of a log with LogOptions.Replicated. Its state is that of the applied
// index: Replay is handed every frame, own or followed, once it is committed and durable here, and
// Snapshot is asked for what Restore and Replay have built.
type ReplicaOwner interface {
	LogOwner
	// Closed hands on each frame that was appended in the epoch which the log leads, in order, from
	// within Store.Flush. The frame lies in the slab; who retains that keeps a frame of
	// core.DirectWriteBytesMin or more intact.
	Closed(term core.Term, index core.Index, frame []byte, slab *core.Slab)
}

// logReplica is what only a replicated log has.
//
// Invariants: applied <= commit <= Log.index, and applied <= Log.durableIndex.
type logReplica struct {
	owner ReplicaOwner
	first core.Index // the entry that opened the epoch which it leads

	commit, applied             core.Index
	commitOffset, appliedOffset core.Offset // behind those entries
	unapplied                   unappliedFrames
	applying                    bool
	state                       *stateJob // that waits for its index to be applied

	promise Promise // the last that was asked for, or what the start has found
	suspect bool
	trustAt core.Index // the disk calls it suspect until this index is durable; 0 none

	setAside   bool
	startAhead core.Offset // the log start that FollowStart is making durable; 0 if none

	// queued counts its checkpoints that wait for a group, unsynced those that are not durable.
	queued, unsynced int
	before           *Log // a dropped log of the same partition whose folder is still there
	paused           bool // its files are being changed: it takes no frame

	copy       *Copy // that is to take its place, until its folder is gone
	unreadable int   // pieces in a row that the device did not give
}

// closedFrame is a frame of which its owner has not been told yet.
type closedFrame struct {
	log   *Log
	frame []byte
	slab  *core.Slab // with a reference of its own
}

// Replicated says whether the log was opened with LogOptions.Replicated.
func (l *Log) Replicated() bool { return l.replica != nil }

// lastTerm is the term of the log's last frame; 0 without one.
func (l *Log) lastTerm() core.Term {
	last, _ := l.epochs.Last()
	return last.Term
}

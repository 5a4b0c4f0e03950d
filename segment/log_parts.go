package segment

import (
	"github.com/pulsemq/pulsemq/core"
)

// What the parts of a store keep of a log. Each struct belongs to one part, and others ask.

// logTail is where a log's next chunk begins. It belongs to tails.
type logTail struct {
	slab    *core.Slab // with a reference of its own
	at      int
	size    int   // of the next slab
	charged int64 // of the slab's bytes, those that the cache counts
}

// logWriting is what is to be written to a log's segments. It belongs to writers.
type logWriting struct {
	writer        *writer    // nil while idle
	flushIndex    core.Index // chunks up to here are wanted in the segment
	syncIndex     core.Index // and durable in it up to here
	bypassIndex   core.Index // of the last frame that does not go through the journal
	queued, paced bool       // it waits for its turn with the pacer; it has that turn
	makeFailed    bool       // the last try to make a segment's file failed
	extentLeast   bool       // a file may not become as large as an extent makes it
	rollWanted    bool
	retryAt       int64 // monotonic; the writer waits until then after a failure
}

// logStates says when a log's next state is due. It belongs to snapshots.
type logStates struct {
	index     core.Index // of the newest .state written, or on its way
	bytes     int64      // of frames appended since
	busy      bool
	stopTaken bool // one was taken for the stop
	retryAt   int64
	failing   bool // the last write of one failed, and was told
}

// logRetention is how far retention has come with a log.
type logRetention struct {
	at int64 // monotonic, of the next look for what is too old or too much
	// nothing has changed since what lies before the start was looked through
	swept bool
	aged  agePoint
	// forcedRolls counts the rolls for the compaction deadline since the log ended at forcedEnd.
	forcedRolls int
	forcedEnd   core.Offset
}

// agePoint is where the last look for old frames has ended: what lies before it may go. It is
// good until the log's settings change or frames are taken back.
type agePoint struct {
	offset   core.Offset
	time     int64              // wall clock of the frame there; 0: there was none yet
	segment  core.SegmentNumber // in which it lies, 0 in none
	position int64              // of the write in which it lies
	fresh    bool               // nobody has acted on it yet

	ignoresHold bool // it was found by age alone, so it may be past the owner's hold
}

// logScrub is how far a log has been read again. It belongs to the scrubber.
type logScrub struct {
	at    int64 // wall clock: what was sealed then has been read again since; 0 unknown
	asked bool  // somebody wants it read again, ahead of the others
}

// logCompaction is how far a log has been compacted. It belongs to the compactor.
type logCompaction struct {
	at      int64       // monotonic, before which no pass begins
	dropped core.Offset // below it tombstones were dropped, or looked for
}

// logJournal is what the journal holds of a log. It belongs to the journal.
type logJournal struct {
	file     *journalFile // where the newest record of the log lies
	touch    int          // its entry there
	groups   int          // parts of the log in groups in flight
	unsynced bool         // in the list of logs with frames written and not synced
}

// logListed says in which of the store's lists a log is. It belongs to logLists.
type logListed struct{ placing, unsynced, kicked, failed, active bool }

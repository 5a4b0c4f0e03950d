package segment

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/suspect"
)

// Per-log state of the store's components. Each struct is owned by one component.

// logTail is where a log's next chunk begins. It belongs to tails.
type logTail struct {
	slab    *core.Slab // holds its own reference
	at      int
	size    int   // size of the next slab
	charged int64 // bytes of the slab that are charged to the cache
}

// logWriting tracks pending writes to a log's segments. It belongs to writers.
type logWriting struct {
	writer        *writer    // nil while idle
	flushIndex    core.Index // write the chunks up to this index to the segment
	syncIndex     core.Index // fsync the segment up to this index
	awaitedIndex  core.Index // clients wait for the frames up to this index to reach the segment; see Settle
	bypassIndex   core.Index // last frame that bypasses the journal
	heavyUntil    int64      // monotonic; the log counts as a heavy producer until then
	rotating      bool       // listed in writeback.rotation
	queued        bool       // listed in writeback.waiting
	queuedAt      uint64     // Stats.JournalBytes when it was queued
	writingBack   bool       // counted in writeback.running
	createFailed  bool       // the last attempt to create a segment file failed
	minimalExtent bool       // preallocation would exceed the file size limit
	rollWanted    bool
	finalizing    int32 // finalize jobs in flight
	retryAt       int64 // monotonic; the writer waits until then after a failure
}

// logStates tracks when a log's next state file is due. It belongs to snapshots.
type logStates struct {
	index     core.Index // index of the newest .state file
	bytes     int64      // bytes appended since the last snapshot
	busy      bool
	stopTaken bool // a snapshot was taken for shutdown
	retryAt   int64
	failing   bool // the last write failed, and that was logged

	// charged is the log's part of the shard's budget. It follows bytes from the first append on,
	// because a recovered log may be unable to take a snapshot before that.
	charged int64
	// evictedEnd is the end of the last chunk that left the cache, if nothing was appended since. It
	// lets a log without chunks take a snapshot.
	evictedEnd format.SealedPoint
}

// logRetention tracks retention's progress on a log.
type logRetention struct {
	at int64 // monotonic time of the next check by age and size
	// The swept flag is set when retention has removed the data before the log start. It is cleared
	// by any change that may let retention remove more.
	swept  bool
	expiry expiryPoint
	// forcedRolls counts the segment rolls that were forced to meet the compaction deadline while
	// the log's end offset stayed at forcedEnd.
	forcedRolls int
	forcedEnd   core.Offset

	pages       []openedPage    // by level, starting at 1
	lastRemoval *orderedRemoval // the newest one that has not finished
	missingNext core.Offset     // the end of the records that were last logged as missing from the bucket
}

// expiryPoint is where the last search for expired frames ended. Everything before it may be
// removed. It is valid until the log's settings change or the log is truncated.
type expiryPoint struct {
	offset   core.Offset
	time     int64              // append time of the frame at offset; 0 if there was none yet
	segment  core.SegmentNumber // the segment that contains it, or 0
	position int64              // file position of the write that contains it
	fresh    bool               // not acted on yet

	ignoresHold bool // found by age alone, so it may be past the owner's RetentionHold
}

// logScrub tracks scrubbing of a log. It belongs to the scrubber.
type logScrub struct {
	at        int64 // wall clock at the start of its last complete scrub; 0 if unknown
	requested bool  // it is scrubbed ahead of the other logs
	confirms  bool  // an operator requested that scrub, so it confirms bad sectors

	lastLoss   suspect.Loss   // of the corrupt range that was confirmed last
	remembered []CorruptRange // found before the last restart, and not checked since
}

// logCompaction is how far a log has been compacted. It belongs to the compactor.
type logCompaction struct {
	at      int64       // monotonic; no pass starts before then
	dropped core.Offset // tombstones below this offset were already dropped or checked
	paused  bool        // see Store.PauseCompaction

	copiedAt int64  // monotonic; when a replica last asked for a piece of a copy
	swaps    uint32 // outputs that have replaced their segments
	// leftovers are the files of an output that may have its final name, but is not part of the log.
	leftovers []string
}

// logJournal tracks a log's data in the journal. It belongs to the journal.
type logJournal struct {
	file       *journalFile // the file with the log's newest record
	usageIndex int          // the log's position in file.usages
	groups     int          // number of the log's parts in groups in flight
	unsynced   bool         // listed in journal.unsyncedLogs
}

// logListed records which of the store's lists contain a log. It belongs to logLists.
type logListed struct{ placing, unsynced, kicked, failed, active, soon, unmarked bool }

// trim is a change of the log start offset that has not taken effect yet.
type trim struct {
	index core.Index // index of its control frame
	start core.Offset
	kind  format.ControlKind
}

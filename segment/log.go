package segment

import (
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// LogIdentity identifies a log's partition. It is checked against every file of the log.
type LogIdentity struct {
	Partition core.PartitionID
	Topic     core.TopicID
	Number    core.PartitionNumber
	// Name is the topic's name, for log messages. It is not stored in any file.
	Name string
}

func (id LogIdentity) String() string {
	if id.Name != "" {
		return fmt.Sprintf("topic %s partition %d (id %d, topic id %s)", id.Name, id.Number,
			id.Partition, id.Topic)
	}
	return fmt.Sprintf("partition id %d (topic id %s, partition %d)", id.Partition, id.Topic, id.Number)
}

func (id LogIdentity) dir() string { return format.PartitionDir(id.Topic, id.Number) }

// LogOwner is the partition that owns a log. The store calls it only from its own methods and
// completions, on the shard's thread. The callbacks may call Append and Read.
type LogOwner interface {
	// Advanced is called when the written or durable offset, the log start or ReachedOffset has
	// moved.
	Advanced(l *Log)
	// RolledBack is called after the non-durable frames at and after next were discarded. Their
	// offsets will be reused under a new, higher term. The owner fails the requests that waited for
	// them with err, and discards the state that it derived from them.
	RolledBack(l *Log, next core.Offset, err error)
	// Snapshot appends the derived state at exactly the log's current end to b. See also
	// LogOptions.ReplayDurable.
	Snapshot(b []byte) []byte
	// Restore sets the derived state. nil is the state of an empty log.
	Restore(state []byte) error
	// Excerpt appends the part of a frame's payload that Replay needs to b. payload is valid only
	// during the call. Excerpt may be called before Restore, for frames that are later discarded,
	// and from other threads, so it must not use mutable state.
	Excerpt(b []byte, h *format.FrameHeader, payload []byte) []byte
	// Replay is called in order for each frame after the restored state. excerpt is valid only
	// during the call. Only the header fields that describe the frame's contents are set.
	Replay(h *format.FrameHeader, excerpt []byte)
}

type logState uint8

const (
	logServing logState = iota
	// logFailing means that a segment write or fsync failed, and the log waits for I/O in flight.
	logFailing
	logDropped
)

// Log is one partition's log on this shard.
//
// Invariants: start <= end and durable <= written <= end. The written and durable offsets follow
// the prefix rule: every earlier frame has reached that level too, whether through the journal or
// directly in the segment.
type Log struct {
	id      LogIdentity
	options LogOptions
	owner   LogOwner
	state   logState

	start     core.Offset // log start
	trimmed   core.Offset // at most start; the records between the two have expired
	knownTrim core.Offset // see KnownTrim
	end       core.Offset // next offset to append
	written   core.Offset
	durable   core.Offset

	index        core.Index // last frame appended, or 0
	writtenIndex core.Index
	durableIndex core.Index

	replica             *logReplica // nil unless the log is replicated
	applier             *logApplier // nil unless the log is replicated or has ReplayDurable
	following           bool        // replicated and not the leader
	term                core.Term
	generation          core.Generation
	generationStart     core.Index
	epochs              format.EpochTable
	corruptRanges       []CorruptRange
	harmlessCorruptions []harmlessCorruption // file corruption that lost no records
	stateLost           bool                 // see RecordLostState

	// These fields track the start of a new term:
	//
	// If openNeeded is set, the next append first adds a generation record and a no-op frame.
	// recordNeeded stays set until that generation record is in a journal group.
	//
	// The opening field holds the no-op's index until the no-op is durable, and is 0 afterward.
	// While it is set, frames from that index on are not written to the segment. In a replicated
	// log, those frames wait for a checkpoint to become durable instead of the no-op.
	openNeeded   bool
	recordNeeded bool
	opening      core.Index

	pending pendingRing // frames appended and not yet durable

	// chunks holds the frames in memory, oldest first. The frames that are durable in the segment
	// and kept for readers come first, then those written but not fsynced, then those not yet
	// written to the segment.
	chunks    chunkDeque
	issued    int        // how many of chunks have been handed to the writer
	placed    core.Index // frames up to here are in a journal group or will bypass the journal
	placeSync bool       // a frame after placed needs an fsync
	// reserveIndex is the index of the last frame that may use the journal's reserved space (see
	// reserveBytes). Earlier frames may use it too, because a log's frames are written in order.
	reserveIndex core.Index
	largeBytes   int        // size of the frames after placed that are in direct chunks
	backlogIndex core.Index // last frame of the latest backlog of small batches that bypassed the journal
	dirtyBytes   int64      // size of closed chunks not yet handed to the writer
	tail         logTail
	writing      logWriting

	dirtyHeadroom, uncommittedHeadroom headroom

	segments    []*segment // ascending; the last one is written to
	sealed      format.SealedPoint
	nextSegment core.SegmentNumber

	unsynced      int64 // bytes appended and not durable
	unsyncedSince int64 // monotonic; 0 if there are none
	usedAt        int64 // monotonic time of the last append or read
	readUntil     int64 // monotonic; the log is assumed to have a reader until then

	states     logStates
	retention  logRetention
	scrub      logScrub
	compaction logCompaction
	journal    logJournal
	listed     logListed

	failure   error // why the log is failing
	lost      bool  // the last rollback discarded frames
	onDropped func()
	// standsFor is set if the log only keeps a moving log's checkpoint in the journal. See DetachedLog.
	standsFor *format.Checkpoint
	trims     []trim
}

// StartOffset returns the first offset that may be read.
func (l *Log) StartOffset() core.Offset { return l.start }

// EndOffset returns the offset of the next record to append.
func (l *Log) EndOffset() core.Offset { return l.end }

// DurableOffset returns the offset below which everything is fsynced.
func (l *Log) DurableOffset() core.Offset { return l.durable }

// ReachedOffset returns the offset below which everything has reached a durability level. For
// durability none that is the log's end, except that nothing in a term is acked or visible until
// the term's first frame is durable.
func (l *Log) ReachedOffset(level core.Durability) core.Offset {
	switch {
	case level == core.DurabilitySync:
		return l.durable
	case level == core.DurabilityBatch || l.opening != 0 || l.openNeeded:
		return l.written
	case l.replica != nil && l.durableIndex < l.replica.epochStart:
		return l.written
	}
	return l.end
}

// LastIndex returns the index of the last frame appended. Even after Store.Flush, that frame may
// still be open, or may not have been passed to ReplicaOwner.FrameClosed yet.
func (l *Log) LastIndex() core.Index { return l.index }

// WrittenIndex returns the index up to which everything has been written.
func (l *Log) WrittenIndex() core.Index { return l.writtenIndex }

// DurableIndex returns the index up to which everything has been synced.
func (l *Log) DurableIndex() core.Index { return l.durableIndex }

// Term returns the term of the next frame, which clients see as the leader epoch. For a replicated
// log it returns the term of the last frame, or 0 if there is none.
func (l *Log) Term() core.Term { return l.term }

// Epochs returns the table of terms. It is read-only.
func (l *Log) Epochs() *format.EpochTable { return &l.epochs }

// SizeBytes returns the size of the log's segments and unwritten chunks.
func (l *Log) SizeBytes() int64 {
	n := l.dirtyBytes
	if c := l.chunks.last(); c != nil && c.state == chunkOpen { // dirtyBytes counts closed ones
		n += int64(c.used - c.start)
	}
	for _, g := range l.segments {
		n += g.bytes()
	}
	return n
}

// LostFrames reports whether the last rollback discarded any frames. A write can also fail after
// its frames have become durable in the journal.
func (l *Log) LostFrames() bool { return l.lost }

// UnsyncedBytes returns the number of appended bytes that are not durable yet.
func (l *Log) UnsyncedBytes() int64 { return l.unsynced }

// lastIssuedIndex returns the index of the last frame handed to the writer, or 0 if none is in
// memory.
func (l *Log) lastIssuedIndex() core.Index {
	if l.issued == 0 {
		return 0
	}
	return l.chunks.at(l.issued - 1).lastIndex
}

// writesBacklog reports whether a backlog of small batches is on its way to the segment. Later frames
// can't be acknowledged before it, so they wait and may become the next backlog.
func (l *Log) writesBacklog() bool {
	return l.writtenIndex < l.backlogIndex && l.backlogIndex <= l.placed
}

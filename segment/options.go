package segment

import (
	"log/slog"

	"github.com/pulsemq/pulsemq/core"
)

// Ports is how a store reaches the world.
type Ports struct {
	Disk    core.Disk       // all I/O of the serving store
	FS      core.FS         // OpenStore and OpenLog, and jobs on workers
	Clock   core.Clock      // read at OpenStore and OpenLog; Flush and Tick are told the time
	Workers core.Workers    // index rebuilds, time look-ups, compaction, free space
	Slabs   core.SlabSource // tail chunks, journal groups, read buffers: the shard's own
	// ReadSlabs is for reads alone, when Slabs has nothing left; nil: there is no such.
	ReadSlabs core.SlabSource
	Log       *slog.Logger // nil discards
	Replicas  Replicas     // who decides for the logs
	// Level returns the finalized feature level; nil stands for the newest.
	Level func() core.Level
}

// Replicas decides what only the replica of a partition may: that something is appended to its
// log, that the log start moves, and that the term rises. A store proposes and reports; it calls
// from its own methods, on the shard's thread or from OpenLog.
type Replicas interface {
	// Reopened reports a log that goes on behind what it holds durably: it is new, its start was
	// not clean, or a write of it has failed. Indexes behind that may be given a second time.
	// Store.Lead says under which term. Replicated logs are not reported.
	Reopened(s *Store, l *Log)
	// Retain proposes that the log begins at an offset, or that it says once more where it does.
	// Store.MoveStart has it do so.
	Retain(s *Store, l *Log, start core.Offset) error
}

// Options are what an operator may choose for a shard's store. Zero fields take their default.
type Options struct {
	// CacheBytes bounds the slabs that keep written frames for readers.
	CacheBytes int64
	// OpenFiles bounds the segment files held open.
	OpenFiles int
	// FreeBytesLow is the free space below which appends answer core.ErrDiskFull;
	// they are accepted again above FreeBytesHigh.
	FreeBytesLow, FreeBytesHigh int64
	// IdleNanos is after how long without use a partition gives up its memory and files.
	IdleNanos int64
	// ScrubBytesPerSecond is how much of its sealed segments a shard reads again at most
	// to find damage.
	ScrubBytesPerSecond int64
	// ScrubNanos is the least time between the beginnings of two passes over all sealed
	// segments; -1 begins none by itself.
	ScrubNanos int64
	// FlushBytes is how much of a partition's tail gathers before it goes to its segment.
	FlushBytes int64
	// LingerNanos is the least time between two journal groups that hold nothing but frames of none
	// topics. Who sets it calls Flush that often after an append.
	LingerNanos int64
	// BurstBytes is how much memory beside CacheBytes none topics may fill while they are ahead of
	// the disk, and BurstNanos by how much of its time they may be. 0 is no burst.
	BurstBytes, BurstNanos int64
	// RetainNanos is the time between two looks for segments past their retention.
	RetainNanos int64
	// CompactNanos is the least time between two passes over one compacted log.
	CompactNanos int64
	// ClockJumpNanos is by how much wall clock and monotonic clock may part before ages
	// mean nothing.
	ClockJumpNanos int64
	// Together lets a start read and sync many files at a time.
	Together core.Together
	// StateBytes is how many bytes of frames may lie behind the last .state before a new one is
	// written.
	StateBytes int64
	// BootID changes when the machine starts, and so loses what was written and not synced. With ""
	// every unclean stop is taken for such a loss.
	BootID string
}

// Defaults and bounds of Options.
const (
	cacheBytesDefault     = 256 << 20
	openFilesDefault      = 512
	openFilesMin          = 4 // kept open even when descriptors have run out
	filesWarnNanos        = 60e9
	freeBytesLowDefault   = 256 << 20
	freeBytesHighDefault  = 512 << 20
	idleNanosDefault      = 60e9
	stateBytesDefault     = 64 << 20
	flushBytesTailDefault = 256 << 10
	retainNanosDefault    = 1e9
	compactNanosDefault   = 15e9
	clockJumpDefault      = 3600e9
	scrubNanosDefault     = 24 * 3600e9
	// scrubBytesPerSecondDefault is what a shard spends on reading sealed segments again.
	scrubBytesPerSecondDefault = 4 << 20

	// logDirtyBytesMax bounds what one partition may have in memory and not in its segment.
	logDirtyBytesMax = 32 << 20
)

func (o Options) withDefaults() Options {
	if o.CacheBytes <= 0 {
		o.CacheBytes = cacheBytesDefault
	}
	if o.OpenFiles <= 0 {
		o.OpenFiles = openFilesDefault
	}
	if o.FreeBytesLow <= 0 {
		o.FreeBytesLow = freeBytesLowDefault
	}
	if o.FreeBytesHigh <= o.FreeBytesLow {
		o.FreeBytesHigh = max(freeBytesHighDefault, o.FreeBytesLow+o.FreeBytesLow/4)
	}
	if o.IdleNanos <= 0 {
		o.IdleNanos = idleNanosDefault
	}
	if o.ScrubBytesPerSecond <= 0 {
		o.ScrubBytesPerSecond = scrubBytesPerSecondDefault
	}
	if o.ScrubNanos == 0 {
		o.ScrubNanos = scrubNanosDefault
	}
	if o.FlushBytes <= 0 {
		o.FlushBytes = flushBytesTailDefault
	}
	// a log that is refused must have begun to flush
	o.FlushBytes = min(o.FlushBytes, logDirtyBytesMax/2)
	if o.RetainNanos <= 0 {
		o.RetainNanos = retainNanosDefault
	}
	if o.CompactNanos <= 0 {
		o.CompactNanos = compactNanosDefault
	}
	if o.ClockJumpNanos <= 0 {
		o.ClockJumpNanos = clockJumpDefault
	}
	if o.StateBytes <= 0 {
		o.StateBytes = stateBytesDefault
	}
	return o
}

// LogOptions are the settings of one partition that storage acts on. A zero
// field takes its default; -1 means no bound where that is allowed.
type LogOptions struct {
	// TTLNanos is the age from which on reads call frames expired; 0: never.
	TTLNanos int64

	Durability core.Durability
	// FlushNanos and FlushBytes bound what a batch or none topic has at risk.
	FlushNanos int64
	FlushBytes int64
	// RetentionNanos and RetentionBytes bound the log; -1 keeps everything.
	RetentionNanos int64
	RetentionBytes int64
	// SegmentBytes and SegmentNanos say when a segment is closed and the next begun.
	SegmentBytes int64
	SegmentNanos int64
	// Compact keeps the last record of each key instead of deleting by age and size.
	Compact bool
	// Replicated makes it one of several copies, whose owner is a ReplicaOwner. It never raises its
	// term, and its entries count when they are committed. SetOptions does not change it.
	Replicated bool
	// Sole tells the recovery of a replicated log that there is no other replica.
	Sole bool
	// AlsoDelete has a compacted log deleted by age and size all the same.
	AlsoDelete bool
	// CompactLagMinNanos is how long a record is safe from compaction.
	CompactLagMinNanos int64
	// CompactLagMaxNanos is how long a record may wait for compaction; 0 and -1 set no deadline.
	CompactLagMaxNanos int64
	// TombstoneNanos is how long a tombstone stays after it is compacted.
	TombstoneNanos int64
}

const (
	flushNanosDefault     = 1e9
	flushBytesDefault     = 16 << 20
	segmentBytesDefault   = 1 << 30
	segmentNanosDefault   = 7 * 24 * 3600e9
	tombstoneNanosDefault = 24 * 3600e9

	// segmentNanosMax stands in for "unlimited", which would overflow when added to a time.
	segmentNanosMax = 1 << 62

	// deadlineRolls is how many times a log rolls within its compaction deadline. A segment can be
	// compacted after two rolls, and a follower may roll later than its leader.
	deadlineRolls = 4

	// SegmentBytesMin is the smallest segment size: a header and one largest batch fit.
	SegmentBytesMin = 64 << 10
)

func (o LogOptions) withDefaults() LogOptions {
	if o.FlushNanos <= 0 {
		o.FlushNanos = flushNanosDefault
	}
	if o.FlushBytes <= 0 {
		o.FlushBytes = flushBytesDefault
	}
	if o.RetentionNanos == 0 {
		o.RetentionNanos = -1
	}
	if o.RetentionBytes == 0 {
		o.RetentionBytes = -1
	}
	if o.SegmentBytes <= 0 {
		o.SegmentBytes = segmentBytesDefault
	}
	if o.RetentionBytes > 0 && (!o.Compact || o.AlsoDelete) {
		// whole segments leave: one must not be most of the log
		o.SegmentBytes = min(o.SegmentBytes, o.RetentionBytes/2)
	}
	o.SegmentBytes = max(o.SegmentBytes, SegmentBytesMin)
	if o.SegmentNanos <= 0 {
		o.SegmentNanos = segmentNanosDefault
	}
	o.SegmentNanos = min(o.SegmentNanos, segmentNanosMax)
	if o.hasCompactionDeadline() {
		o.SegmentNanos = min(o.SegmentNanos, max(o.CompactLagMaxNanos/deadlineRolls, 1e9))
	}
	if o.TombstoneNanos <= 0 {
		o.TombstoneNanos = tombstoneNanosDefault
	}
	return o
}

func (o *LogOptions) hasCompactionDeadline() bool { return o.Compact && o.CompactLagMaxNanos > 0 }

package segment

import (
	"cmp"
	"log/slog"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/segment/background"
)

// Ports are a store's external dependencies.
type Ports struct {
	Disk    core.Disk       // all I/O of the serving store
	FS      core.FS         // OpenStore and OpenLog, and jobs on workers
	Clock   core.Clock      // Flush and Tick get the monotonic time as an argument instead
	Workers core.Workers    // index rebuilds, timestamp lookups, compaction, free space
	Slabs   core.SlabSource // tail chunks, journal groups, read buffers: the shard's own
	// ReadSlabs is an optional reserve for reads, used when Slabs is exhausted.
	ReadSlabs core.SlabSource
	Log       *slog.Logger          // nil discards
	Scheduler *background.Scheduler // shared by all shards; nil never limits background work
	Replicas  Replicas              // sets the terms and log starts
	// Level returns the finalized feature level; nil stands for the newest.
	Level func() core.Level
	// ShardOf returns a partition's shard, once startup has decided that. nil stands for core.ShardOf.
	ShardOf func(core.PartitionID) core.ShardID
}

// Replicas makes the decisions that belong to a partition's replica: appending to its log, moving
// the log start and raising the term. The store only proposes and reports. It calls Replicas from
// its own methods, on the shard's thread or from OpenLog.
type Replicas interface {
	// Reopened is called when a log resumes from its last durable entry. That happens when the log
	// is new, after an unclean shutdown, and after a failed write. Indexes after that entry may be
	// reused, so the implementation sets the term with Store.SetTerm. Reopened is not called for
	// replicated logs.
	Reopened(s *Store, l *Log)
	// Retain proposes a new log start, or repeats the current one. The callee carries it out with
	// Store.SetLogStart.
	Retain(s *Store, l *Log, start core.Offset) error
}

// Options configures a shard's store. Zero fields use their defaults.
type Options struct {
	// CompactionMemory limits the memory for the keys of a compaction pass.
	CompactionMemory memory.Budget
	// Decompress is the memory for the batches that compaction and lookups decompress. nil is unlimited.
	Decompress *memory.Shared
	// RecoveryBytes limits the memory that the next startup needs to list the frames that it replays.
	RecoveryBytes int64
	// CacheBytes bounds the slabs that keep written frames for readers.
	CacheBytes int64
	// HistoryBytes is additional memory for older frames, once they are durable in their segments.
	HistoryBytes int64
	// OpenFiles bounds the segment files held open.
	OpenFiles int
	// Appends return core.ErrDiskFull once free space falls below FreeBytesLow, and are accepted
	// again above FreeBytesHigh.
	FreeBytesLow, FreeBytesHigh int64
	// JournalSharesDrive says that the journal directory, if there is one, is on the data directory's drive.
	JournalSharesDrive bool
	// IdleNanos is how long a partition must be unused before it releases its memory and files.
	IdleNanos int64
	// ScrubBytesPerSecond limits how fast a shard rereads its sealed segments to find corruption. By
	// default, the rate depends on the stored bytes.
	ScrubBytesPerSecond int64
	// ScrubNanos is the minimum time between the starts of two scrubber passes. -1 disables
	// automatic passes.
	ScrubNanos int64
	// FlushBytes is how much a partition's tail buffers before it is written to its segment.
	FlushBytes int64
	// LingerNanos is the minimum time between two journal groups that contain only frames with
	// durability none. If it is set, the caller must call Flush that often after an append.
	LingerNanos int64
	// SpacingNanos limits the time for which the store spaces the starts of journal groups that several
	// requests share. A fast disk gets less. The caller must call Flush at Store.FlushDue.
	SpacingNanos int64
	// BurstBytes is the extra memory, beyond CacheBytes, that topics with durability none may use
	// when data arrives faster than the disk writes it. BurstNanos limits that backlog by the time
	// the disk needs to write it. 0 disables bursts.
	BurstBytes, BurstNanos int64
	// RetainNanos is the interval between retention checks.
	RetainNanos int64
	// CompactNanos is the minimum time between two compaction passes over a log.
	CompactNanos int64
	// ClockJumpNanos is how far the wall and monotonic clocks may diverge before that counts as a
	// clock jump.
	ClockJumpNanos int64
	// Parallel lets startup read and fsync many files concurrently.
	Parallel core.ParallelFor
	// Sleep blocks between startup's rereads of data that looks corrupt. See suspect.Rounds.
	Sleep func(nanos int64)
	// SerialJournalScan makes startup read one journal file at a time. That is slower, but delays other users of the disk less.
	SerialJournalScan bool
	// Failover says that other nodes can take over, so the disk counts as stalled sooner.
	Failover bool
	// StateBytes is how many bytes of frames are appended before a new .state file is written. A
	// shard with many logs writes them earlier (see stateBudgetLogs).
	StateBytes int64
	// BootID changes when the machine reboots, which loses writes that were not fsynced. If it is
	// empty, every unclean shutdown is assumed to have lost them.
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
	recoveryBytesDefault  = 1 << 40
	flushBytesTailDefault = 256 << 10
	retainNanosDefault    = 1e9
	compactNanosDefault   = 15e9
	clockJumpDefault      = 3600e9
	scrubNanosDefault     = 24 * 3600e9

	// logDirtyBytesMax limits the data that one partition may buffer before it reaches its segment.
	logDirtyBytesMax = 32 << 20
)

func (o Options) withDefaults() Options {
	setDefault(&o.CacheBytes, cacheBytesDefault)
	setDefault(&o.OpenFiles, openFilesDefault)
	setDefault(&o.FreeBytesLow, freeBytesLowDefault)
	if o.FreeBytesHigh <= o.FreeBytesLow {
		o.FreeBytesHigh = max(freeBytesHighDefault, o.FreeBytesLow+o.FreeBytesLow/4)
	}
	setDefault(&o.IdleNanos, idleNanosDefault)
	o.ScrubNanos = cmp.Or(o.ScrubNanos, scrubNanosDefault)
	setDefault(&o.FlushBytes, flushBytesTailDefault)
	// A log must start flushing before it reaches the limit at which appends are rejected.
	o.FlushBytes = min(o.FlushBytes, logDirtyBytesMax/2)
	setDefault(&o.RetainNanos, retainNanosDefault)
	setDefault(&o.CompactNanos, compactNanosDefault)
	setDefault(&o.ClockJumpNanos, clockJumpDefault)
	setDefault(&o.RecoveryBytes, recoveryBytesDefault)
	setDefault(&o.StateBytes, stateBytesDefault)
	return o
}

// setDefault replaces an option that is not positive.
func setDefault[T int | int64](option *T, value T) {
	if *option <= 0 {
		*option = value
	}
}

// LogOptions are a partition's storage settings. A zero field uses its default, and -1 means
// unlimited where that is allowed.
type LogOptions struct {
	// TTLNanos is the age at which reads report frames as expired. 0 means never.
	TTLNanos int64
	// Mirror says that the log is trimmed whenever its source's log start moves, for whatever reason.
	Mirror bool

	Durability core.Durability
	// FlushNanos limits the age of unsynced data with durability batch. FlushBytes limits its size
	// with durability batch or none.
	FlushNanos int64
	FlushBytes int64
	// RetentionNanos and RetentionBytes bound the log; -1 keeps everything.
	RetentionNanos int64
	RetentionBytes int64
	// Evicts says that those bounds may delete records that have not outlived a TTL. See Log.KnownTrim.
	Evicts bool
	// SegmentBytes and SegmentNanos are the size and age at which a segment rolls.
	SegmentBytes int64
	SegmentNanos int64
	// Compact keeps the last record of each key instead of deleting by age and size.
	Compact bool
	// Replicated makes the log one of several replicas, owned by a ReplicaOwner. The log never
	// raises its own term, and entries take effect once committed. SetOptions does not change it.
	Replicated bool
	// ReplayDurable makes an unreplicated log call its owner the way a replicated log does: Replay
	// gets every frame once it is durable, and Snapshot returns the state after the replayed
	// frames. The option is read only when the log is opened or created.
	ReplayDurable bool
	// OnlyReplica tells the recovery of a replicated log that there is no other replica.
	OnlyReplica bool
	// AlsoDelete applies retention by age and size to a compacted log too.
	AlsoDelete bool
	// CompactLagMinNanos is how long a record is safe from compaction.
	CompactLagMinNanos int64
	// CompactLagMaxNanos is how long a record may wait for compaction; 0 and -1 set no deadline.
	CompactLagMaxNanos int64
	// TombstoneNanos is how long a tombstone stays after it is compacted.
	TombstoneNanos int64

	// Tiered says that the log's records are uploaded to a bucket. The owner
	// must be a TieredOwner.
	Tiered bool
	// LocalRetentionNanos and LocalRetentionBytes bound the uploaded records that a tiered log keeps
	// on the disk. 0 keeps none, and -1 keeps all.
	LocalRetentionNanos, LocalRetentionBytes int64
}

const (
	flushNanosDefault     = 1e9
	flushBytesDefault     = 16 << 20
	segmentBytesDefault   = 1 << 30
	segmentNanosDefault   = 7 * 24 * 3600e9
	tombstoneNanosDefault = 24 * 3600e9

	// segmentNanosMax stands in for "unlimited", which would overflow when added to a time.
	segmentNanosMax = 1 << 62

	// deadlineRolls is how many times a log rolls its segment within the compaction deadline. A
	// segment needs two rolls before it can be compacted. The other rolls leave a margin for
	// followers, which may roll later than their leader.
	deadlineRolls = 4

	// SegmentBytesMin is the smallest allowed segment size.
	SegmentBytesMin = 64 << 10
)

func (o LogOptions) withDefaults() LogOptions {
	setDefault(&o.FlushNanos, flushNanosDefault)
	setDefault(&o.FlushBytes, flushBytesDefault)
	o.RetentionNanos = cmp.Or(o.RetentionNanos, -1)
	o.RetentionBytes = cmp.Or(o.RetentionBytes, -1)
	setDefault(&o.SegmentBytes, segmentBytesDefault)
	if o.RetentionBytes > 0 && (!o.Compact || o.AlsoDelete) {
		// Retention removes whole segments, so a single one must not be most of the log.
		o.SegmentBytes = min(o.SegmentBytes, o.RetentionBytes/2)
	}
	if o.offloads() && o.LocalRetentionBytes >= 0 {
		o.SegmentBytes = min(o.SegmentBytes, o.LocalRetentionBytes/2)
	}
	o.SegmentBytes = max(o.SegmentBytes, SegmentBytesMin)
	setDefault(&o.SegmentNanos, segmentNanosDefault)
	o.SegmentNanos = min(o.SegmentNanos, segmentNanosMax)
	if o.offloads() && o.LocalRetentionNanos >= 0 {
		o.SegmentNanos = min(o.SegmentNanos, max(o.LocalRetentionNanos/2, 1e9))
	}
	if o.hasCompactionDeadline() {
		o.SegmentNanos = min(o.SegmentNanos, max(o.CompactLagMaxNanos/deadlineRolls, 1e9))
	}
	setDefault(&o.TombstoneNanos, tombstoneNanosDefault)
	return o
}

func (o *LogOptions) offloads() bool { return o.Tiered && !o.Compact }

func (o *LogOptions) hasCompactionDeadline() bool { return o.Compact && o.CompactLagMaxNanos > 0 }

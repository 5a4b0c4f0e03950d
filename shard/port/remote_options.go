package port

import (
	"cmp"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/object"
)

// RemoteOptions configures tiered storage on a shard. A field that is 0 has its default.
type RemoteOptions struct {
	// MemoryBytes is the shard's share of remote.memory.
	MemoryBytes int64

	// DownloadBytes is the size of a sequential reader's largest requests. It is a power of two.
	DownloadBytes int64
	// CacheTime is how long a downloaded block is safe from eviction, unless it has been read to its
	// end. FailureTime is how long the cache remembers that an object is missing or denied.
	CacheTime, FailureTime time.Duration
	// DownloadBackoffMin and DownloadBackoffMax bound the time between two attempts at a download.
	DownloadBackoffMin, DownloadBackoffMax time.Duration

	// ObjectBytes and BlockBytes limit the frames in an object and in a block. PointTailBytes limits
	// those in a restore point.
	ObjectBytes, BlockBytes, PointTailBytes int64
	// PageEntries is the number of entries in a page of a manifest, and ListKeys the number of keys
	// that a leader lists at a time.
	PageEntries, ListKeys int
	// ObjectAge is how long a record waits for an object to fill.
	ObjectAge time.Duration
	// RestorePointInterval replaces every topic's remote.restore.point.ms, unless it is 0.
	RestorePointInterval time.Duration
	// SweepInterval is the time until a node's first sweep, and the shortest time between two.
	// FullSweepInterval is the time between two full sweeps.
	SweepInterval, FullSweepInterval time.Duration
	// VerifyInterval is the time in which full sweeps download every object. If it is 0 or unlimited,
	// they don't.
	VerifyInterval time.Duration
	// CompactionCheckInterval is how often a leader compares a compacted log's size with its manifest.
	// RewriteInterval is how long compacted records stay in the bucket if the sizes are similar.
	CompactionCheckInterval, RewriteInterval time.Duration
	// BackoffMin and BackoffMax bound the delay before a leader repeats a failed request.
	BackoffMin, BackoffMax time.Duration

	// SnapshotInterval is the shortest time between two uploads of the metadata.
	SnapshotInterval time.Duration
	// CheckInterval is how often a node lists its cluster's snapshots while it uses the bucket, and
	// IdleCheckInterval is how often it does so otherwise.
	CheckInterval, IdleCheckInterval time.Duration
	// PurgeDelay is how long the controller keeps a deleted partition's keys, and a snapshot that it has
	// replaced. PurgeInterval is how often it looks for keys that were uploaded late, and how often it
	// downloads its newest snapshot to check it.
	PurgeDelay, PurgeInterval time.Duration

	// AdoptCopy is set if the data directory is a copy. It records that the copy has replaced its
	// original. It blocks, so only workers may call it.
	AdoptCopy func()
	// MayBeImage is set if an image of the whole machine would look the same as this node.
	MayBeImage bool
}

// Fit sets the shard's memory, and makes objects and downloads small enough for it.
func (o *RemoteOptions) Fit(memoryBytes int64) {
	o.MemoryBytes = memoryBytes
	o.ObjectBytes = min(object.DataBytes, max(object.BlockBytes, memoryBytes/2-core.SlabClassBytesMax))
	if memoryBytes < int64(core.RemoteMemoryPerShardMin)/2 {
		o.DownloadBytes = object.BlockBytes // or a few readers would leave no room to read ahead
	}
}

func (o RemoteOptions) withDefaults() RemoteOptions {
	o.MemoryBytes = cmp.Or(o.MemoryBytes, int64(core.RemoteMemoryPerShardMin))
	o.DownloadBytes = cmp.Or(o.DownloadBytes, 4<<20)
	o.CacheTime = cmp.Or(o.CacheTime, 2*time.Second)
	o.FailureTime = cmp.Or(o.FailureTime, time.Second)
	o.DownloadBackoffMin = cmp.Or(o.DownloadBackoffMin, 100*time.Millisecond)
	o.DownloadBackoffMax = cmp.Or(o.DownloadBackoffMax, 5*time.Second)
	o.ObjectBytes = cmp.Or(o.ObjectBytes, object.DataBytes)
	o.BlockBytes = cmp.Or(o.BlockBytes, object.BlockBytes)
	o.PointTailBytes = cmp.Or(o.PointTailBytes, 1<<20)
	o.PageEntries = cmp.Or(o.PageEntries, object.PageEntries)
	o.ListKeys = cmp.Or(o.ListKeys, core.BucketListMax)
	o.ObjectAge = cmp.Or(o.ObjectAge, core.Day)
	o.SweepInterval = cmp.Or(o.SweepInterval, time.Hour)
	o.FullSweepInterval = cmp.Or(o.FullSweepInterval, 7*core.Day)
	o.CompactionCheckInterval = cmp.Or(o.CompactionCheckInterval, time.Minute)
	o.RewriteInterval = cmp.Or(o.RewriteInterval, 7*core.Day)
	o.BackoffMin = cmp.Or(o.BackoffMin, 100*time.Millisecond)
	o.BackoffMax = cmp.Or(o.BackoffMax, 30*time.Second)
	o.SnapshotInterval = cmp.Or(o.SnapshotInterval, 10*time.Second)
	o.CheckInterval = cmp.Or(o.CheckInterval, time.Minute)
	o.IdleCheckInterval = cmp.Or(o.IdleCheckInterval, 15*o.CheckInterval)
	o.PurgeDelay = cmp.Or(o.PurgeDelay, time.Hour)
	o.PurgeInterval = cmp.Or(o.PurgeInterval, core.Day)
	return o
}

package port

import (
	"cmp"
	"time"

	"github.com/pulsemq/pulsemq/core"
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

	// SnapshotInterval is the shortest time between two uploads of the metadata.
	SnapshotInterval time.Duration
	// CheckInterval is how often a node lists its cluster's snapshots. A successful check counts for
	// three intervals.
	CheckInterval time.Duration
	// PurgeDelay is how long the controller keeps a deleted partition's keys, and the snapshots of
	// earlier controllers. PurgeInterval is how often it looks for keys that were uploaded late.
	PurgeDelay, PurgeInterval time.Duration
}

func (o RemoteOptions) withDefaults() RemoteOptions {
	o.MemoryBytes = cmp.Or(o.MemoryBytes, int64(core.RemoteMemoryPerShardMin))
	o.DownloadBytes = cmp.Or(o.DownloadBytes, 4<<20)
	o.CacheTime = cmp.Or(o.CacheTime, 2*time.Second)
	o.FailureTime = cmp.Or(o.FailureTime, time.Second)
	o.DownloadBackoffMin = cmp.Or(o.DownloadBackoffMin, 100*time.Millisecond)
	o.DownloadBackoffMax = cmp.Or(o.DownloadBackoffMax, 5*time.Second)
	o.SnapshotInterval = cmp.Or(o.SnapshotInterval, 10*time.Second)
	o.CheckInterval = cmp.Or(o.CheckInterval, time.Minute)
	o.PurgeDelay = cmp.Or(o.PurgeDelay, time.Hour)
	o.PurgeInterval = cmp.Or(o.PurgeInterval, core.Day)
	return o
}

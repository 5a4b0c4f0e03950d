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
	o.SnapshotInterval = cmp.Or(o.SnapshotInterval, 10*time.Second)
	o.CheckInterval = cmp.Or(o.CheckInterval, time.Minute)
	o.PurgeDelay = cmp.Or(o.PurgeDelay, time.Hour)
	o.PurgeInterval = cmp.Or(o.PurgeInterval, core.Day)
	return o
}

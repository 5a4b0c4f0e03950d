package main

import (
	"context"
	"math"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/admin"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk"
	"github.com/pulsemq/pulsemq/shard"
	"github.com/pulsemq/pulsemq/shard/loop"
)

// snapshotSource provides the shards' counters; see loop.Node.
type snapshotSource interface {
	SnapshotSince(shard int, since int64) (s *shard.Snapshot, fresh bool)
	Err() error
}

// awaitFirstSnapshots returns when every shard has published its counters. From then on, a scrape has
// an older snapshot for a shard that is slow, and doesn't leave the shard out.
func awaitFirstSnapshots(ctx context.Context, node snapshotSource, shards int) error {
	for i := 0; i < shards; {
		if snapshot, _ := node.SnapshotSince(i, math.MinInt64); snapshot != nil {
			i++
		} else if err := node.Err(); err != nil {
			return err
		} else if ctx.Err() != nil {
			return loop.ErrStopped
		} else {
			time.Sleep(samplePoll)
		}
	}
	return nil
}

// shardSamples fetches what a shard has counted for the metrics page.
type shardSamples struct {
	node   snapshotSource
	shard  int
	placed *mail.ShardMap
	choice disk.Choice
	drives *driveProbe
	clock  core.Clock
	wait   time.Duration
	scrub  time.Duration                  // storage.scrub-interval
	last   atomic.Pointer[shard.Snapshot] // last one returned to this reader
}

const (
	// sampleFresh is the maximum age at which a snapshot is reused. In that period, a shard makes
	// one snapshot for the metrics page and one for the history.
	sampleFresh = time.Second

	// sampleWait is how long a scrape waits for a newer snapshot before using the old one. A shard
	// publishes it at the end of its turn, so the wait expires only if the shard hangs or gets no CPU.
	sampleWait = 250 * time.Millisecond
	samplePoll = time.Millisecond

	// moveWait is longer than the few fsyncs that a partition needs to move between shards.
	moveWait = 100 * time.Millisecond

	// historyWait is longer: there an old snapshot would show as a pause and a burst.
	historyWait = 2 * time.Second
)

// newest requests a snapshot from the shard and waits briefly for it. Otherwise each scrape would
// return the values as of the previous scrape.
func (s *shardSamples) newest() *shard.Snapshot {
	asked := s.clock.Monotonic()
	if last := s.last.Load(); last != nil && asked-last.TakenAt < int64(sampleFresh) &&
		uint64(last.Placement) == s.placed.Version() {
		return last
	}
	// Only the time spent sleeping counts. If the whole process was paused, so was the shard.
	for slept, pause := time.Duration(0), samplePoll; ; slept, pause = slept+pause, 2*pause {
		snapshot, fresh := s.node.SnapshotSince(s.shard, asked)
		if fresh || slept > s.wait {
			s.last.Store(snapshot)
			return snapshot
		}
		time.Sleep(pause)
	}
}

// ShardSample returns the newest counters. awaitFirstSnapshots must have succeeded.
func (s *shardSamples) ShardSample() *admin.ShardSample {
	snapshot := s.newest()
	if s.drives.problem() != "" {
		failing := *snapshot // other readers share the original
		failing.Store.ReadsFailing = true
		snapshot = &failing
	}
	return &admin.ShardSample{Snapshot: snapshot, Uring: s.choice.Driver == core.DiskUring,
		UringRefused: s.choice.Unavailable != nil && runtime.GOOS == "linux",
		ScrubLate:    snapshot.ScrubAgeNanos/2 > int64(s.scrub)}
}

// nodeSample returns the process-level metrics. It asks the file system, which may take a while on a
// stalled disk; the shards do not wait for it.
func (b *broker) nodeSample() admin.NodeSample {
	gauges := b.node.Memory()
	sample := admin.NodeSample{
		MemoryLimitBytes:   int64(b.config.Memory.Limit),
		ArenaReservedBytes: gauges.ReservedBytes, ArenaInUseBytes: gauges.InUseBytes,
		ArenaTouchedBytes: gauges.ResidentBytes,
		LogDropped:        b.logQueue.dropped.Load(),
	}
	sample.Level = b.node.Views.Load().Level()
	sample.ShardBalancing = b.node.Views.Shards.Balancing(b.config.Broker.BalanceShards)
	sample.LevelsAhead = core.LevelNewest - sample.Level
	sample.QueueSettingsNearLimit = admin.QueueSettingsNearLimit(b.node.Views.Load())
	sample.ShardStalledNanos = int64(b.node.Stalled())
	if b.nodes != nil {
		sample.ReplicationNanos, sample.ReplicationStalledNanos = int64(b.nodes.Busy()), int64(b.nodes.Stalled())
	}
	if total, free, err := b.dir.FS().Space(); err == nil {
		sample.DiskTotalBytes, sample.DiskFreeBytes = total, free
	}
	return sample
}

package admin

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/shard"
)

// The series of topics and groups are sums over partitions, and partitions move. Prometheus would take a counter
// that falls for a restart, and it rejects a series that is listed twice.

// moveRetries is how often a scrape samples the shards again, within MetricsOptions.MoveWait.
const moveRetries = 4

// partitionSums is the state that keeps those series consistent from one scrape to the next.
type partitionSums struct {
	sync.Mutex
	// These are the newest snapshots that cover each partition exactly once. A shard's snapshot may miss or repeat a
	// partition that has moved while the others took theirs.
	partitions, groups []*shard.Snapshot
	counters           risingCounters
}

func partitionPlacement(s *shard.Snapshot) shard.SnapshotPlacement { return s.Placement }
func groupPlacement(s *shard.Snapshot) shard.SnapshotPlacement     { return s.GroupPlacement }

// consistent reports whether snapshots cover each partition exactly once.
func consistent(snapshots []*shard.Snapshot, placement func(*shard.Snapshot) shard.SnapshotPlacement) bool {
	return !slices.ContainsFunc(snapshots, func(s *shard.Snapshot) bool {
		return !placement(s).Settled() || placement(s) != placement(snapshots[0])
	})
}

// sampleShards returns the shards' samples and their snapshots. It waits briefly for a move to end.
func (m *Metrics) sampleShards() (samples []*ShardSample, snapshots []*shard.Snapshot) {
	for retries := 0; ; retries++ {
		samples, snapshots = nil, nil
		began := time.Now()
		for _, source := range m.options.Shards {
			if s := source.ShardSample(); s != nil {
				samples, snapshots = append(samples, s), append(snapshots, s.Snapshot)
			}
		}
		hangs := time.Since(began) > m.options.MoveWait // each retry would wait for that shard again
		if retries == moveRetries || hangs || consistent(snapshots, partitionPlacement) {
			return samples, snapshots
		}
		time.Sleep(m.options.MoveWait / moveRetries)
	}
}

// update keeps the snapshots if they are consistent, unless a concurrent scrape has brought newer ones.
func (s *partitionSums) update(snapshots []*shard.Snapshot) {
	keep := func(kept *[]*shard.Snapshot, placement func(*shard.Snapshot) shard.SnapshotPlacement) {
		for i := range min(len(*kept), len(snapshots)) {
			if snapshots[i].TakenAt < (*kept)[i].TakenAt {
				return
			}
		}
		if consistent(snapshots, placement) {
			*kept = snapshots
		}
	}
	keep(&s.partitions, partitionPlacement)
	keep(&s.groups, groupPlacement)
}

// risingCounters keeps a sum from falling when a partition takes its counts off the node, for example because its
// leader has changed.
type risingCounters struct {
	series map[counterKey]risingCounter
	scrape uint64
}

type counterKey struct{ name, subject string }

type risingCounter struct {
	last, lost float64
	scrape     uint64 // the last one that had it
}

// value returns a counter's sum, plus everything that it has lost.
func (r *risingCounters) value(key counterKey, sum float64) float64 {
	if r.series == nil {
		r.series = make(map[counterKey]risingCounter)
	}
	c := r.series[key]
	c = risingCounter{last: sum, lost: c.lost + max(0, c.last-sum), scrape: r.scrape}
	r.series[key] = c
	return sum + c.lost
}

// endScrape forgets the series that have ended.
func (r *risingCounters) endScrape() {
	maps.DeleteFunc(r.series, func(_ counterKey, c risingCounter) bool { return c.scrape != r.scrape })
	r.scrape++
}

package admin

import (
	"cmp"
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

// holdMax is how long the series keep their values because of a move. A move has no deadline once the partition has
// left its shard, and monitoring must work while a disk hangs or a shard stalls.
const holdMax = time.Second

// partitionSums is the state that keeps those series consistent from one scrape to the next.
type partitionSums struct {
	sync.Mutex
	topics, groups summedSnapshots
}

// summedSnapshots is the source of one kind of series. A shard's snapshot may miss or repeat a partition that has
// moved while the others took theirs.
type summedSnapshots struct {
	snapshots []*shard.Snapshot
	holdUntil int64 // monotonic; 0 if the last scrape's snapshots were consistent
	counters  risingCounters
}

// coverage identifies the partitions that are in a snapshot's sums.
type coverage struct {
	placement shard.SnapshotPlacement
	count     int // it changes when a partition arrives, which is before the placement settles
}

func topicCoverage(s *shard.Snapshot) coverage { return coverage{s.Placement, len(s.Partitions)} }

func groupCoverage(s *shard.Snapshot) coverage {
	c := coverage{s.GroupPlacement, s.QueueOthers.Windows}
	for i := range s.Queues {
		c.count += s.Queues[i].Windows
	}
	return c
}

// consistent reports whether snapshots cover each partition exactly once.
func consistent(snapshots []*shard.Snapshot, covered func(*shard.Snapshot) coverage) bool {
	return !slices.ContainsFunc(snapshots, func(s *shard.Snapshot) bool {
		placement := covered(s).placement
		return !placement.Settled() || placement != covered(snapshots[0]).placement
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
		if retries == moveRetries || hangs || consistent(snapshots, topicCoverage) {
			return samples, snapshots
		}
		time.Sleep(m.options.MoveWait / moveRetries)
	}
}

// update takes a scrape's snapshots, unless a concurrent scrape has brought newer ones. It takes inconsistent
// snapshots only after holdMax.
func (s *summedSnapshots) update(snapshots []*shard.Snapshot, covered func(*shard.Snapshot) coverage) {
	var now int64
	for i, snapshot := range snapshots {
		if i < len(s.snapshots) && snapshot.TakenAt < s.snapshots[i].TakenAt {
			return
		}
		now = max(now, snapshot.TakenAt)
	}
	switch {
	case consistent(snapshots, covered):
		s.snapshots, s.holdUntil, s.counters.sums = snapshots, 0, exactSums
	case s.holdUntil == 0:
		s.holdUntil = now + int64(holdMax)
	case now < s.holdUntil:
	case slices.EqualFunc(s.snapshots, snapshots, func(a, b *shard.Snapshot) bool { return covered(a) == covered(b) }):
		s.snapshots, s.counters.sums = snapshots, comparableSums
	default:
		s.snapshots, s.counters.sums = snapshots, shiftedSums
	}
}

// partitions lists each partition once. If several snapshots have it, the newest one counts.
func (s *summedSnapshots) partitions() (list []*shard.PartitionSnapshot) {
	newestFirst := slices.SortedFunc(slices.Values(s.snapshots), func(a, b *shard.Snapshot) int {
		return cmp.Compare(b.TakenAt, a.TakenAt)
	})
	for _, snapshot := range newestFirst {
		list = slices.Grow(list, len(snapshot.Partitions))
		for i := range snapshot.Partitions {
			list = append(list, &snapshot.Partitions[i])
		}
	}
	if s.counters.sums == exactSums {
		return list
	}
	slices.SortStableFunc(list, byTopicAndNumber)
	return slices.CompactFunc(list, func(a, b *shard.PartitionSnapshot) bool { return byTopicAndNumber(a, b) == 0 })
}

// sumQuality says what a scrape's sums reveal about the counters.
type sumQuality uint8

const (
	exactSums      sumQuality = iota // they cover each partition once
	comparableSums                   // they miss or repeat the same partitions as the last ones, so their growth is right
	shiftedSums                      // they miss or repeat other partitions than the last ones
)

// risingCounters keeps a sum from falling when a partition takes its counts off the node, for example because its
// leader has changed. It also keeps the sum from jumping when a partition in transit is missed or repeated.
type risingCounters struct {
	series map[counterKey]risingCounter
	scrape uint64
	sums   sumQuality // of the current scrape
}

type counterKey struct{ name, subject string }

type risingCounter struct {
	shown, sum float64 // in the last scrape that had it
	lost       float64 // by how much it exceeded its last exact sum
	scrape     uint64  // the last one that had it
}

// value returns a counter's value, given its sum.
func (r *risingCounters) value(key counterKey, sum float64) float64 {
	if r.series == nil {
		r.series = make(map[counterKey]risingCounter)
	}
	c, known := r.series[key]
	switch {
	case !known || r.sums == exactSums:
		c.shown = max(c.shown, sum+c.lost)
		c.lost = c.shown - sum
	case r.sums == comparableSums:
		c.shown += max(0, sum-c.sum)
	}
	c.sum, c.scrape = sum, r.scrape
	r.series[key] = c
	return c.shown
}

// endScrape forgets the series that have ended. Only exact sums show that.
func (r *risingCounters) endScrape() {
	if r.sums == exactSums {
		maps.DeleteFunc(r.series, func(_ counterKey, c risingCounter) bool { return c.scrape != r.scrape })
	}
	r.scrape++
}

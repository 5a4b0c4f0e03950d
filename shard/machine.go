package shard

import (
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/group"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/queue"
	"github.com/pulsemq/pulsemq/shard/schedule"
)

// Machine is one shard. See the package's documentation.
type Machine struct {
	port.Shard

	ticked   int64 // monotonic, when the store was last ticked
	requests int   // since the last Tick

	partitions map[core.PartitionID]*partition // in a cluster those that it serves
	replicas   *replicas                       // nil without a cluster
	// metadata epoch of the newest change that this shard was told
	metadataEpoch uint64
	admin         *admin // nil unless this shard owns the metadata partition

	moved core.Queue[*partition] // whose log advanced since the last advance
	// whose next check did not fit the workers' queue
	stalled  core.Queue[*inspector]
	delaying core.Queue[*delayer] // with batches that wait for room

	fetches       fetchShard
	subscriptions subscriptionShard
	groups        group.Shard
	groupCounts   []*groupCount
	queues        queue.Shard
	schedules     schedule.Shard

	lookups int // look-ups waiting
	ids     idBudget
	counts  Counts
	fatal   error
}

// Relieve gives memory up that is only kept for readers: a reactor found none for
// a batch.
func (m *Machine) Relieve() { m.Store.Relieve() }

// sortedByID is what a shard keeps for partitions, in ascending order of their ids.
func sortedByID[T any](of map[core.PartitionID]T) []T {
	sorted := make([]T, 0, len(of))
	for _, id := range slices.Sorted(maps.Keys(of)) {
		sorted = append(sorted, of[id])
	}
	return sorted
}

package shard

import (
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/group"
	"github.com/pulsemq/pulsemq/shard/metadata"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/queue"
	"github.com/pulsemq/pulsemq/shard/remote"
	"github.com/pulsemq/pulsemq/shard/remote/cold"
	"github.com/pulsemq/pulsemq/shard/schedule"
	"github.com/pulsemq/pulsemq/shard/transaction/coordinator"
	"github.com/pulsemq/pulsemq/shard/transaction/intent"
)

// Machine is one shard. See the package's documentation.
type Machine struct {
	port.Shard
	Store *segment.Store

	storeTickedAt int64 // monotonic, when the store was last ticked
	requests      int   // since the last Tick

	partitions map[core.PartitionID]*partition // the serving copies
	replicas   *replicas
	// The metadata epoch of the newest change that this shard has received.
	metadataEpoch uint64
	metadata      *metadata.Service // nil unless this shard owns the metadata partition

	advanced core.Queue[*partition] // partitions whose log has advanced in this turn
	// Partitions whose next check did not fit in the worker queue.
	awaitingWorker core.Queue[*inspector]
	delaying       core.Queue[*delayer] // partitions with delayed batches

	cold          cold.Cache
	fetches       fetchShard
	subscriptions subscriptionShard
	groups        group.Shard
	progress      progress.Shard
	groupCounts   []*groupCount
	queues        queue.Shard
	schedules     schedule.Shard
	intents       intent.Shard
	remote        remote.Shard

	coordinators coordinator.Shard // of transactions

	lookups int // pending lookups by time
	ids     idBudget
	counts  Counts
	fatal   error
}

func (m *Machine) clustered() bool { return m.Options.Cluster != nil }

// sortedByID returns the map's values in ascending order of partition ID.
func sortedByID[T any](of map[core.PartitionID]T) []T {
	sorted := make([]T, 0, len(of))
	for _, id := range slices.Sorted(maps.Keys(of)) {
		sorted = append(sorted, of[id])
	}
	return sorted
}

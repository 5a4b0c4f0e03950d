package shard

import (
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/metadata"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/read"
)

// Machine is one shard. See the package's documentation.
type Machine struct {
	port.Shard
	Store *segment.Store
	// BusyNanos is the time that all turns have taken. The loop adds to it.
	BusyNanos int64

	storeTickedAt int64 // monotonic, when the store was last ticked
	requests      int   // since the last Tick
	census        census
	meter         loadMeter

	partitions map[core.PartitionID]*partition // the serving copies
	replicas   *replicas
	// The metadata epoch of the newest change that this shard has received.
	metadataEpoch uint64
	metadata      *metadata.Service // nil unless this shard owns the metadata partition

	advanced  core.Queue[*partition] // partitions whose log has advanced in this turn
	postponed core.Queue[*partition] // partitions that advance again in the next turn
	checks    batchChecks
	delaying  core.Queue[*delayer] // partitions with delayed batches

	reads    read.Shard
	surveyor surveyor
	mover    mover
	balancer balancer
	steering steering
	services
	registry registry

	counts Counts
	traces ackTraces
	fatal  error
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

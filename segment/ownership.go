package segment

import (
	"fmt"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/replay"
)

// Owners says which shard's journal is responsible for each partition at startup (ADR 8).
type Owners struct {
	// Journaled has the partitions of which a journal has records.
	Journaled map[core.PartitionID]core.ShardID

	stores []*Store
}

// FindOwners compares the journals of all of a node's stores, before their partitions are opened. If an
// interrupted move has left a partition in two journals, it durably releases the partition in one. It blocks.
func FindOwners(stores []*Store) (*Owners, error) {
	journals := make([]*replay.Journal, len(stores))
	for i, s := range stores {
		journals[i] = s.replay.Journal
	}
	o := &Owners{Journaled: replay.Owners(journals), stores: stores}
	for _, s := range stores {
		for _, id := range slices.Sorted(maps.Keys(s.replay.Partitions)) {
			if o.Journaled[id] == s.shard {
				continue
			}
			if err := s.releaseNow(id); err != nil {
				return nil, fmt.Errorf("shard %d: cannot finish an interrupted move of the partition with ID %d: %w",
					s.shard, id, err)
			}
		}
	}
	return o, nil
}

// releaseNow is the startup version of Release, and also writes the release twice.
func (s *Store) releaseNow(id core.PartitionID) error {
	delete(s.replay.Partitions, id)
	release := format.Checkpoint{Partition: id, Flags: format.CheckpointReleased}
	write := func() error { return s.journal.writeNow(release.Frame()) }
	return runSteps(write, write)
}

// Required returns the shard that must open a partition of which no journal has records, or false if any shard
// may. Recovery trusts a log only as far as it trusts the journal. So a partition whose records may have been in
// a corrupt journal goes there, and one that could not be opened earlier goes to a journal that wasn't closed cleanly.
func (o *Owners) Required(id core.PartitionID) (core.ShardID, bool) {
	first := int(core.ShardOf(id, len(o.stores)))
	for _, wanted := range []func(*startup) bool{
		func(r *startup) bool { return r.Corruptions > 0 },
		func(r *startup) bool { return !r.Clean && len(r.quarantined[id]) > 0 },
	} {
		for i := range o.stores {
			if s := o.stores[(first+i)%len(o.stores)]; wanted(s.replay) {
				return s.shard, true
			}
		}
	}
	return 0, false
}

// owns reports whether a partition belongs to this shard.
func (s *environment) owns(id core.PartitionID) bool {
	if s.ports.ShardOf == nil {
		return core.ShardOf(id, s.dataDir.Shards()) == s.shard
	}
	return s.ports.ShardOf(id) == s.shard
}

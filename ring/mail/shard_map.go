package mail

import (
	"maps"
	"sync/atomic"

	"github.com/pulsemq/pulsemq/core"
)

// ShardMap says which of a node's shards has each partition. A partition without an entry belongs to its
// default shard. Any thread may read the map,
// without a lock or an allocation.
//
// Only one thread adds entries: startup, and then the shard that has the metadata. An existing entry is
// changed or deleted only by the shard that it names.
type ShardMap struct {
	pages  atomic.Pointer[map[core.PartitionID]*shardPage] // by ID / shardPageEntries; replaced, never modified
	counts [core.ShardsMax]atomic.Int32                    // entries by shard

	moving   atomic.Bool
	version  atomic.Uint64
	base     atomic.Uint64 // see ResponseVersion
	reactors atomic.Int32

	balancing atomic.Pointer[bool] // nil until an operator overrides the setting
}

// shardPageEntries keeps the copying of pages rare. Partition IDs are consecutive.
const shardPageEntries = 256

// shardPage holds 1 plus each partition's shard, or 0 for no entry.
type shardPage [shardPageEntries]atomic.Uint32

func (m *ShardMap) entry(id core.PartitionID) *atomic.Uint32 {
	if page := valueOf(m.pages.Load())[id/shardPageEntries]; page != nil {
		return &page[id%shardPageEntries]
	}
	return nil
}

// Lookup returns a partition's entry, if it has one.
func (m *ShardMap) Lookup(id core.PartitionID) (shard core.ShardID, found bool) {
	if entry := m.entry(id); entry != nil {
		if value := entry.Load(); value != 0 {
			return core.ShardID(value - 1), true
		}
	}
	return 0, false
}

// Shard returns the shard that has, or would have, a partition on a node with a number of shards.
func (m *ShardMap) Shard(id core.PartitionID, shards int) core.ShardID {
	if shards == 1 {
		return 0
	}
	if shard, found := m.Lookup(id); found {
		return shard
	}
	return core.ShardOf(id, shards)
}

// Set adds or changes a partition's entry.
func (m *ShardMap) Set(id core.PartitionID, shard core.ShardID) {
	if m.entry(id) == nil {
		m.addPage(id)
	}
	m.counts[shard].Add(1)
	m.store(id, uint32(shard)+1)
}

// Delete removes the entry of a partition whose topic is gone.
func (m *ShardMap) Delete(id core.PartitionID) { m.store(id, 0) }

func (m *ShardMap) store(id core.PartitionID, value uint32) {
	if entry := m.entry(id); entry != nil {
		if old := entry.Swap(value); old != 0 {
			m.counts[old-1].Add(-1)
		}
	}
}

// addPage adds the page for a partition, and drops the pages whose partitions have all been deleted.
func (m *ShardMap) addPage(id core.PartitionID) {
	pages := map[core.PartitionID]*shardPage{}
	maps.Copy(pages, valueOf(m.pages.Load()))
	maps.DeleteFunc(pages, func(_ core.PartitionID, page *shardPage) bool { return page.empty() })
	pages[id/shardPageEntries] = new(shardPage)
	m.pages.Store(&pages)
}

func (p *shardPage) empty() bool {
	for i := range p {
		if p[i].Load() != 0 {
			return false
		}
	}
	return true
}

// BeginMove reserves the node's only move, and reports whether it was free. EndMove frees it.
func (m *ShardMap) BeginMove() bool { return m.moving.CompareAndSwap(false, true) }

// EndMove allows the next move.
func (m *ShardMap) EndMove() { m.moving.Store(false) }

// Version counts the times that a partition has left or reached a shard since startup. It is odd while a
// partition is on neither of its shards.
func (m *ShardMap) Version() uint64 { return m.version.Load() }

// ResponseVersion returns a number that identifies the current placement, also across restarts, or false while a
// partition is in transit. It counts from the wall clock of the first call, in nanoseconds.
func (m *ShardMap) ResponseVersion(wall int64) (version uint64, settled bool) {
	m.base.CompareAndSwap(0, uint64(wall))
	version = m.Version()
	return m.base.Load() + version, version%2 == 0
}

// NextVersion is called before a partition leaves its shard, and after it has reached the next one.
func (m *ShardMap) NextVersion() { m.version.Add(1) }

// AddReactor is called once by each reactor, when the shards can wake it.
func (m *ShardMap) AddReactor() { m.reactors.Add(1) }

// Reactors returns how many reactors have started. A move needs all of them.
func (m *ShardMap) Reactors() int { return int(m.reactors.Load()) }

// SetBalancing overrides broker.balance-shards until the node restarts.
func (m *ShardMap) SetBalancing(enabled bool) { m.balancing.Store(&enabled) }

// Balancing reports whether the node balances its shards, given the value of broker.balance-shards. m may be nil.
func (m *ShardMap) Balancing(configured bool) bool {
	if m != nil {
		if enabled := m.balancing.Load(); enabled != nil {
			return *enabled
		}
	}
	return configured
}

package cluster

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// reportedReplicasMax limits the replicas in a ShardUsage. The smallest and quietest are left out.
const reportedReplicasMax = 8192

// ShardUsage is a shard's report on its replicas and on its node's free space. The free space is
// measured after the replicas, so it reflects all the data that they list.
type ShardUsage struct {
	DirectoryID [16]byte
	// Disk and Memory describe the whole node. Memory is the memory for state.
	Disk, Memory Space
	// DiskReserve is the disk space that copies leave free.
	DiskReserve int64
	// Evictable is the shard's memory for producers, which it frees when memory is short.
	Evictable int64
	// Replicas is sorted by partition, and omits empty replicas.
	Replicas []ReplicaUsage

	total load // of Replicas
}

// Space is an amount of disk space or memory. A Size of 0 means that it is unlimited or unknown.
type Space struct{ Size, Free int64 }

// ReplicaUsage is the size and traffic of a replica.
type ReplicaUsage struct {
	Partition core.PartitionID
	Bytes     int64  // on disk
	Memory    uint32 // beyond that of an empty replica
	// WriteRate and ReadRate are in bytes per second.
	WriteRate, ReadRate uint32
}

// Truncate drops the least significant replicas if there are too many for one report.
func (s *ShardUsage) Truncate() {
	if len(s.Replicas) <= reportedReplicasMax {
		return
	}
	// Memory is scarcer than disk space, and a rate stands for the data of the next minutes.
	rank := func(r ReplicaUsage) int64 {
		return r.Bytes + 256*(int64(r.Memory)+int64(r.WriteRate)+int64(r.ReadRate))
	}
	slices.SortFunc(s.Replicas, func(a, b ReplicaUsage) int { return cmp.Compare(rank(b), rank(a)) })
	s.Replicas = s.Replicas[:reportedReplicasMax]
	slices.SortFunc(s.Replicas, func(a, b ReplicaUsage) int { return cmp.Compare(a.Partition, b.Partition) })
}

// Usage holds the newest report of each node's shards. It is not replicated, and it is empty below
// core.LevelOperations. Its values are never modified, so maps.Clone takes a snapshot.
type Usage map[core.NodeID][]*ShardUsage

// Record stores a report, and forgets the nodes that have left the cluster.
func (u Usage) Record(m *Metadata, node core.NodeID, shard core.ShardID, s *ShardUsage) {
	for i := range s.Replicas {
		s.total.add(s.Replicas[i].load(), 1)
	}
	if n := m.Node(node); n != nil && int(shard) < int(n.Shards) {
		shards := make([]*ShardUsage, n.Shards)
		if len(u[node]) == len(shards) {
			copy(shards, u[node])
		}
		shards[shard], u[node] = s, shards
	}
	maps.DeleteFunc(u, func(id core.NodeID, _ []*ShardUsage) bool { return m.Node(id) == nil })
}

// Covers reports whether all of a node's shards have reported on its current data directory.
func (u Usage) Covers(n *Node) bool {
	return n.Shards > 0 && len(u[n.ID]) == int(n.Shards) && !slices.ContainsFunc(u[n.ID], func(s *ShardUsage) bool {
		return s == nil || s.DirectoryID != n.DirectoryID
	})
}

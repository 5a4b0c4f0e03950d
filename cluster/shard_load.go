package cluster

import "github.com/pulsemq/pulsemq/core"

// shardLoad counts partitions per shard. Its first index is that of the node in Metadata.nodes. A
// nil shardLoad counts nothing.
type shardLoad [][]int

// newShardLoad returns zero counts, or nil below core.LevelSafeguards, where shards are ignored.
func (m *Metadata) newShardLoad() shardLoad {
	if m.featureLevel < core.LevelSafeguards {
		return nil
	}
	load := make(shardLoad, len(m.nodes))
	for at := range load {
		load[at] = make([]int, max(1, m.nodes[at].Shards))
	}
	return load
}

// get returns the count of the shard that owns a partition on a node.
func (s shardLoad) get(at int, id core.PartitionID) int {
	if s == nil {
		return 0
	}
	return s[at][core.ShardOf(id, len(s[at]))]
}

func (s shardLoad) add(at int, id core.PartitionID, by int) {
	if s != nil {
		s[at][core.ShardOf(id, len(s[at]))] += by
	}
}

func (s shardLoad) reset() {
	for _, counts := range s {
		clear(counts)
	}
}

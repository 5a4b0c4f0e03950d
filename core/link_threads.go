package core

// LinkThreads returns the number of threads that run a cluster node's replication links: one per
// four shards, and at least one.
func LinkThreads(shards int) int { return max(1, shards/4) }

// LinkThreadOf returns the link thread that runs the links that a shard dials. The shard may be on
// this node or on another one. The result does not depend on the other node's shard count, so a
// connection always meets the one that it replaces on the same thread.
func LinkThreadOf(shard ShardID, threads int) int { return int(shard) % threads }

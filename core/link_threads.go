package core

// LinkThreadOf returns the link thread that runs the links that a shard dials. The shard may be on
// this node or on another one. The result does not depend on the other node's shard count, so a
// connection always meets the one that it replaces on the same thread.
func LinkThreadOf(shard ShardID, threads int) int { return int(shard) % threads }

// Package ledger limits the memory for state, such as partitions, producers and groups. See ADR 10, and package
// core/memory for the other layers of memory management.
//
//	state_memory.go  the node's memory for state, which all shards share
//	ledger.go        a shard's usage of each kind of state, and the decision to admit more
//	state_class.go   which reservations a full ledger rejects first
//	allowance.go     what each principal can still take from a full ledger
//	message_ids.go   each topic's share of the node's deduplication IDs
//	move.go          partitions that move between shards
//	peers.go         the room on a partition's other replicas
package ledger

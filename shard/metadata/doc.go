// Package metadata is the service that owns a node's topics, users, queue settings, producer IDs
// and list of nodes. It runs on the shard that owns core.MetadataPartition, and like that shard it
// is a state machine without goroutines or locks. It uses the shard through port.Shard and Host.
//
// Package cluster defines the state and the commands that change it. This package decides the order
// of those commands, stores them, and has the shards carry them out.
//
// # A change
//
//	Receive ─> admit ─> handle ─> propose ─> committed ─> apply ─> orders ─> finish
//	                    request.go                                 change.go
//
// A request is validated against the current state and turned into a command. Once the command is
// committed, the service sends an order to the shard of each affected partition. When all shards
// have responded, it publishes a new view for the reactors and responds to the client. Only one
// change is sent to the shards at a time, so every shard sees the changes in log order.
//
// # Deciding a command
//
// The stages that differ between a single broker and a cluster are behind the decider interface.
//
// On a single broker, localLog appends the command to the metadata log. The command is committed
// once the log is fsynced.
//
// In a cluster, raftNode proposes the command to the metadata Raft group (cluster/consensus), and
// the same log stores the group's entries. The raft_*.go files also hold the node's other duties in
// that group: bootstrapping or joining a cluster, registering each startup, running the controller
// while the node is the Raft leader, reporting readiness, and fetching the metadata from other
// nodes if the log is corrupt. Start with raft.go.
//
// # The bucket
//
// Once a topic is tiered, every node checks that it can see its cluster's snapshot in the bucket. The
// controller also uploads the metadata, fences the cluster if a clone has written there, and removes
// deleted partitions. That is in the remote*.go files. Start with remote_round.go.
//
// # Startup
//
// Open replays the log. The shards then open the partitions that State lists, and Boot registers
// the node. The node accepts clients once Ready returns true.
package metadata

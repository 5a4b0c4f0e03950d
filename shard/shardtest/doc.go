// Package shardtest provides a node with a few shards that a test drives manually. Its disks are in
// memory, its clock moves only when the test advances it, and its reactors are a list of responses.
// The tests of the shard and its components use it.
//
//	Node           shards with their rings; New, Turn, RunUntilIdle, Ask, Crash
//	Worker         a queue group worker on its own connection
//	NullDiskNode   one shard on a disk that stores nothing, for allocation tests and benchmarks
//	MessageFaults  fault injection for messages between shards
//
// A package whose TestMain calls Main runs its tests in two modes: on a single broker, and then on a
// cluster of one, which decides metadata changes through Raft and serves partitions from replicas.
// A test that applies to only one mode says why with SingleBrokerOnly.
package shardtest

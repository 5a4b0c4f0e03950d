// Package cluster holds the metadata that all brokers agree on: topics, partitions with their
// leaders and replicas, nodes with their data directories, topic defaults, blocks of producer IDs
// and the finalized feature level.
//
// Metadata is a pure state machine over versioned commands. The commands are
// the values of records in ordinary data frames of the metadata partition
// (core.MetadataPartition), written with sync durability:
//
//	request ──> Plan (validate.go) ──> Command ──> append, fdatasync ──> Apply ──> View
//
// Apply depends only on the commands and their order. Several commands may be in flight at once, so
// a command that was valid when planned can be invalid when applied. Apply then rejects it with the
// error that Plan would have returned, and changes nothing. Replay gets the same errors and ignores
// them.
//
// A command of an unknown version or kind stops the replay with ErrCommandUnknown. Skipping it
// would make this node diverge from the others.
//
// # Partition IDs and deletions
//
// Partition IDs are assigned consecutively from core.PartitionIDFirst and never reused. They jump
// once, by core.PartitionIDStriped, at the first partition created at core.LevelSafeguards. An
// assigned ID that belongs to no topic is therefore a deleted partition, whose frames and
// directories may be removed. Any other ID was never assigned according to this log, so data found
// under it is quarantined. No list of deletions is needed. From core.LevelRecovery until nodes place
// their own partitions, one ID is assigned to no partition after some topics (see rotateShardsAfter).
//
// # Several nodes
//
// Cluster commands require core.LevelCluster to be finalized (level.go). Until then, nothing is
// written that the first release cannot read. From that level on:
//
//   - each node records its identity and capabilities at every startup (NodeStart);
//   - topic defaults are cluster-wide (DefaultsSet);
//   - the node that plans a command places new partitions, and stores the placement in the command
//     (placement.go);
//   - each partition has a leader assignment, which names its leader epoch, leader and voting replicas
//     (leader_assignment.go). An epoch begins with PartitionsAssignLeaders, and becomes active when its leader
//     reports that a majority of the voters has its first entry;
//   - operators declare the desired state (operation.go), and the necessary moves are derived from
//     it and from the nodes' reports (planner.go, usage.go).
//
// # Snapshot
//
//	version u16 | epoch u64 | next partition u64 | next producer i64 | feature level u16
//	| nodes: count, (id u32, directory ID 16)...
//	| topics: count, in the order of names:
//	    id 16, name, replicas u16, runs of partition ids: count, (first u64, count u32, leader u32)...,
//	    overrides: count, (key, value)...
//
// From core.LevelCluster on the version is 2, and these fields follow:
//
//	| for each node, in the same order: its NodeStart, draining u8, decommissioning u8, replacement 16
//	| balancing u8 | retired data directories: count, (directory ID 16)...
//	| has defaults u8 (, settings)
//	| replicas: count, (partition u64, epoch u32, voters, base, target)...
//	| users and grants: a string with the output of access.Policy.Append
//
// From core.LevelQueues on the version is 3, and these fields follow:
//
//	| queue groups: count, in the order of names: (name, settings)...
//
// From core.LevelSafeguards on, the version is 4, and these fields follow:
//
//	| for each node, in the same order: its core.StartToken
//	| has guards u8 (, 256 epochs u64: see guard.go)
//
// Once a controller has committed a token for the bucket, which needs core.LevelTiering, the version
// is 5, and these fields follow:
//
//	| mode u8 | uploaded epoch u64 | upload time i64 | resumed epoch u64 | restored leader epoch u32
//	| tokens: count, oldest first: (token u64, epoch u64)...
//
// While a node has a Downtime, which needs core.LevelJobs, the version is 6, and these fields follow:
//
//	| for each node, in the same order: its downtime in nanoseconds i64
//
// While a node is in maintenance mode, which needs core.LevelOperations, the version is 7, and these
// fields follow:
//
//	| for each node, in the same order: maintenance u8
//
// While a partition is pinned, which needs core.LevelRecovery, the version is 8, and these fields follow:
//
//	| pins: count, in the order of IDs: (partition u64, pin)...
//
// Once a cluster has deleted a topic at core.LevelProgress, the version is 9, and these fields follow:
//
//	| deleted topics: count, oldest first: (first 8 bytes of the name's SHA-256, leader epoch u32)...
//
// From core.LevelSafeDefaults on, the version is 10, and these fields follow:
//
//	| edits: since u64, and for the recent and the older generation: count, in the order of IDs: (subject u64, epoch u64)...
//	| has RetentionDefaults u8 (, retention in nanoseconds i64, retention in bytes i64)
//
// Once the next partition is core.PartitionIDStriped or higher, which also needs
// core.LevelSafeguards, it is directly followed by the end of the lower IDs (u64).
//
// voters, base, target and pin are lists of nodes: count u8, (id u32)...
// Counts are otherwise u32; strings are a u32 length and the bytes. All integers are big-endian.
package cluster

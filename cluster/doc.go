// Package cluster holds what all brokers agree on: topics with their
// partitions, who leads and keeps each of them, nodes with their data folders,
// the topics' defaults, blocks of producer ids and the finalized feature level.
//
// Metadata is a pure state machine over versioned commands. The commands are
// the values of records in ordinary data frames of the metadata partition
// (core.MetadataPartition), written with sync durability:
//
//	request ──> Plan (validate.go) ──> Command ──> append, fdatasync ──> Apply ──> View
//
// Apply depends on the commands and their order alone. Several commands may be
// on their way to the disk at once, so a command that was allowed when it was
// planned can meet another state when it is applied: Apply then refuses it with
// the same error that Plan would have given, and changes nothing. Replay meets
// the same refusals and ignores them.
//
// A command of a version or kind that this build does not know stops the
// replay with ErrCommandUnknown: to skip it would let this node disagree with
// the others about everything after it.
//
// # Partition ids and deletions
//
// Ids of partitions are given out densely, from core.PartitionIDFirst up, and
// never again. An id below the next one that belongs to no topic is therefore
// the id of a deleted partition: its frames and folders may be removed. An id at
// or above the next one was never given out as far as this log knows, so what is
// found under it is quarantined. No list of deletions has to be kept for that.
//
// # Several nodes
//
// Commands for several nodes need core.LevelCluster to be finalized (level.go): until then nothing
// is written that the first release cannot read. After it
//
//   - each node says at every start who it is and what it can do (NodeStart);
//   - the topics' defaults are the cluster's (DefaultsSet);
//   - new partitions are placed by whoever plans the command, and the placement is written out in
//     it (placement.go);
//   - partitions have appointments (appointment.go). An epoch begins with PartitionsAppoint and is
//     active when its leader has reported that a majority of the voters holds its first entry;
//   - operators say what they want (operation.go), and what has to move follows from the state
//     (moves.go, balance.go).
//
// # Snapshot
//
//	version u16 | epoch u64 | next partition u64 | next producer i64 | feature level u16
//	| nodes: count, (id u32, incarnation 16)...
//	| topics: count, in the order of names:
//	    id 16, name, replicas u16, runs of partition ids: count, (first u64, count u32, leader u32)...,
//	    overrides: count, (key, value)...
//
// From core.LevelCluster on the version is 2, and there follow
//
//	| of each node, in the same order: its NodeStart, draining u8, decommissioning u8, replacement 16
//	| balancing u8 | retired data folders: count, (incarnation 16)...
//	| has defaults u8 (, settings)
//	| replicas: count, (partition u64, epoch u32, voters, base, target)...
//	| users and grants: a text, as access.Policy.Append draws it
//
// From core.LevelQueues on the version is 3, and there follow
//
//	| queue groups: count, in the order of names: (name, settings)...
//
// From core.LevelSafeguards on, the version is 4, and there follow
//
//	| of each node, in the same order: its core.StartToken
//	| has guards u8 (, 256 epochs u64: see guard.go)
//
// where voters, base and target are lists of nodes: count u8, (id u32)...
// Counts are otherwise u32; texts are a u32 length and bytes; all integers big-endian.
package cluster

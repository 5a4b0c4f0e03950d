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
// Before a change that can lose or reorder messages is proposed, the affected partitions count its harm (harm.go).
// APPLY_CHANGES plans several requests on a copy of the state, and proposes them as one command (batch.go).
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
// ADRs 24 and 25 explain the design. It depends on these rules:
//
//   - The controller downloads its newest snapshot again daily, for a flush or a verification, and if
//     its listed size is wrong. It replaces a corrupt one.
//   - A node lists the snapshots once a minute while it uses the bucket, and every 15 minutes
//     otherwise. It uploads, deletes and offloads only if the mode is active, and its last list had a
//     snapshot at least as new as the recorded one and is at most 17 minutes old. The controller lists
//     before each upload, so it never starts over in an empty bucket. A leader lists before each sweep,
//     and before it reports a missing object.
//   - If a change has waited 20 seconds for its upload, the other nodes list the snapshots every 10 seconds.
//     A controller that fails then hands over to one that has succeeded (remote_handover.go).
//   - A snapshot's key has its metadata epoch and a random token, which the controller commits before
//     the upload. The metadata keeps the last 64 tokens, with the epochs at which they were committed.
//     A key is foreign unless its token was the newest at its epoch. Keys that are older than all 64
//     tokens count as the cluster's own.
//   - A controller commits the mode fenced if it finds a foreign key, or if its data directory is a
//     copy. If it may be the original, it uploads one snapshot under a fresh token. The other cluster
//     finds that key foreign and fences itself too.
//   - In a fenced cluster, a new leader still lists its restore points, and fences the partition if
//     they are ahead of its log.
//   - Each bucket command names the newest token that its sender knew, and is rejected if there is a
//     newer one. A deposed controller sees its successor's keys as foreign, but it can't fence the
//     cluster.
//   - The controller keeps the last three snapshots, and every other one for an hour after it was
//     replaced.
//   - The controller removes a deleted partition's keys an hour after the deletion was uploaded, and
//     looks again daily. It finds them with one list request per 1,000 partitions, under the cluster's
//     own ID only. Its checks must have been passing for 17 minutes, so that an original also has time
//     to notice its clone after an outage of the bucket.
//   - pulsectl remote resume makes the controller commit a token, upload a snapshot, delete the foreign
//     keys and commit the mode active. That is also the only way to continue in a bucket that lacks the
//     current snapshot. The request isn't stored, so one that fails can't take effect later.
//
// # Startup
//
// Open replays the log. The shards then open the partitions that State lists, and Boot registers
// the node. The node accepts clients once Ready returns true. Data below core.LevelFloor first needs a
// startup of its own (migration.go).
package metadata

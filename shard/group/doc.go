// Package group implements consumer groups on a shard. In the code, a stream group is an ordinary
// consumer group, as opposed to a queue group, and a cursor is a group's committed offset and owner
// in one partition. The package coordinates the groups stored in the shard's partitions of
// core.GroupsTopic, and keeps committed offsets in every other partition.
//
//	command.go      handles group commands at the coordinator
//	coordinator.go  the groups of one partition; coordinator_log.go stores what changed in a turn
//	group.go        one group: its members, and which partitions each of them has
//	cursors.go      one partition's committed offsets; package cursor holds the table
//	intents.go      stages offsets and job acks in transactions; see below
//	deletion.go     deletes a group and its offsets on all shards
//	claim.go        deletes offsets written for a group that no longer exists
//	kafka.go        Kafka requests; classic.go implements client-side assignment
//	lag.go          consumer lag metrics
//
// A Group does no I/O and reads no clock. Its coordinator passes in the time, stores its record
// after a change, and responds only when the record is durable.
//
// # How partitions move
//
// Each partition has a target, the member that should own it, and a holder, the member that owns it
// or was last granted it. They differ while the partition moves:
//
//	target A, holder A      stable
//	target B, holder A      A is told to release it (it is not in A's assignment)
//	target B, holder none   A has applied an assignment without it, or is gone
//	target B, holder B      B is granted it, with a new owner epoch
//
// Only partitions that move are paused. Each assignment has a version. A heartbeat with that
// version confirms that the member released every partition outside the assignment. Heartbeats
// therefore carry no lists, and a lost or duplicate one is harmless.
//
// # Queue groups
//
// Members of a queue group share partitions. The partition leases each message to one member, so no
// handover is needed. Instead of a target and a holder, a partition has a list of members: all
// subscribers of its topic, as long as that fits. They use it under their member epochs, so only
// the end of a membership fences them.
//
// # Transactions
//
// An offset that is committed in a transaction is staged: it is stored as an intent, and takes
// effect when the transaction's commit marker arrives. It then obeys the usual rules, so the higher
// epoch wins and an operator's later reset stands. Deleting the group discards it.
//
// A partition's next owner must not start from an offset that an open transaction may still move,
// or it would process records twice. So a takeover, and a Kafka client's fetch of stable offsets,
// wait until the group has no staged offset in the partition (staged_offset.go). The previous owner
// must not stage an offset afterward. For a native client, the owner epoch prevents that. For a
// Kafka client, the coordinator checks the member again after staging (kafka_transaction.go).
// If a Kafka client follows a native one, its fetch raises the owner epoch (mixed_group.go).
//
// # Epochs
//
// Member epochs, owner epochs, assignment versions and the group epoch come from one counter. It
// only rises, even across groups with the same name: a new group starts above every group that its
// coordinator has deleted.
//
// # Storage
//
// The record (record.go) holds everything except heartbeat times. After the coordinator restarts,
// every member gets a full session timeout, and no partitions move.
package group

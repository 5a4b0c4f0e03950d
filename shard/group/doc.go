// Package group coordinates the groups stored in a shard's partitions of core.GroupsTopic. In the
// code, a stream group is an ordinary consumer group, as opposed to a queue group. Their committed
// offsets are in package progress.
//
//	command.go      handles group commands at the coordinator
//	coordinator.go  the groups of one partition; coordinator_log.go stores what changed in a turn
//	group.go        one group: its members, and which partitions each of them has
//	subscription.go what members read; names.go and packed.go keep each topic name once
//	deletion.go     deletes a group and its offsets on all shards; leave_topic.go, those in one topic
//	survey.go       finds the groups that a coordinator has lost with its history
//	kafka.go        Kafka requests; classic.go implements client-side assignment
//	offsets_call.go lists the procedures that read and write offsets; offset_index.go covers offline partitions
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
// # Epochs
//
// Member epochs, owner epochs, assignment versions and the group epoch come from one counter. It
// only rises, even across groups with the same name: a new group starts above every group that its
// coordinator has deleted.
//
// # Storage
//
// The record (record.go) holds everything except heartbeat times. After the coordinator restarts,
// every member gets a full session timeout, and no partitions move. The exception is a classic group
// that is too large to store (classic_size.go).
//
// # The offset index
//
// The index is built in the background after an upgrade, and after a group's SDK consumers have left. A full index
// never fails a commit to an available partition, and every fetch corrects the index.
//
// If a partition has lost history, it lowers a deferred commit to the end of the history that survived. That
// offset can't be fetched until then. Later commits are stored as they are, as in Kafka.
//
// An unknown offset fails a lag tool's request for the whole group. Java's admin client omits a partition that has
// an error of its own, so its caller would conclude that there is no offset.
package group

// Package group is what a shard does for consumer groups. It coordinates those that its partitions
// of core.GroupsTopic keep, and has in every other partition what groups have committed there.
//
//	command.go      a command about a group, at its coordinator
//	coordinator.go  the groups of one partition; coordinator_log.go stores what changed in a turn
//	group.go        one group: its members, and which partitions each of them has
//	cursors.go      what groups have committed in one partition; package cursor is its table
//	deletion.go     a group goes, with what it has committed on all shards
//	claim.go        what was committed for a group that is gone goes too
//	kafka.go        requests of Kafka's clients; classic.go is the group that its members assign
//	lag.go          how far groups are behind, for whoever looks at the metrics
//
// A Group does no I/O and reads no clock: its coordinator tells it the time, stores its record when
// that has changed, and answers only when it is durable.
//
// # How partitions move
//
// Each partition has a target, the member that should have it, and a holder, the member that has it
// or was told that it may. They differ while the partition moves:
//
//	target A, holder A      settled
//	target B, holder A      A is told to give it up (it is not in A's assignment)
//	target B, holder none   A has applied an assignment without it, or is gone
//	target B, holder B      B is told, with a new owner epoch
//
// Only partitions that move stop. An assignment has a version; naming it in a heartbeat says that
// everything which is not in it was given up. So heartbeats carry no lists, and a lost or repeated
// one does no harm.
//
// # Queue groups
//
// Members of a queue group share partitions: each message is leased to one of them where it lies,
// so nothing has to be given up before somebody else has it. A partition has no target and no
// holder but a list of members, all that read its topic while that fits. They have it under the
// epochs of their memberships: what ends those is the only thing that takes it from them all.
//
// # Epochs
//
// Member epochs, owner epochs, assignment versions and the group's epoch are drawn from one
// counter, which only rises, also over the lives of groups of one name: a new group begins above
// every group that its coordinator has forgotten.
//
// # What is stored
//
// The record (record.go) holds everything but when members were last heard of: after a start of the
// coordinator every member has its whole session time-out to be heard again, and nothing moves.
package group

// Package progress stores how far groups have come in a partition: committed offsets, and the job
// states of queue groups. Writers pass entries to Log.Write. The entries of one turn share a frame,
// and take effect in the table (package offsetstate) once they are stored.
//
//	log.go             writes and replays entries
//	offset_request.go  a native client's offsets; offset_message.go serves Kafka clients
//	intents.go         stages offsets and job acks in transactions
//	deletion.go        deletes a group's entries; claim.go finds those of groups that are gone
//	group_list.go      lists a partition's groups for a coordinator that has lost history
//	expiry.go          deletes the offsets in topics that a group no longer reads
//	added_partitions.go starts consumer groups at the beginning of partitions that are added later
//	dead_letters.go    the states of a dead-letter topic's messages
//	lag.go             consumer lag metrics
//
// # Transactions
//
// An offset that is committed in a transaction is staged: it is stored as an intent, and takes
// effect when the transaction's commit marker arrives. It then obeys the usual rules, so the higher
// epoch wins. A reset or deletion of the group waits until the group has no intents in the partition.
//
// A partition's next owner must not start from an offset that an open transaction may still move,
// or it would process records twice. So a takeover, and a Kafka client's fetch of stable offsets,
// wait until the group has no staged offset in the partition (staged_offset.go). The previous owner
// must not stage an offset afterward. For a native client, the owner epoch prevents that. For a
// Kafka client, the coordinator checks the member again after staging (package group).
// If a Kafka client follows a native one, its fetch raises the owner epoch.
package progress

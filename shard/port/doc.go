// Package port provides a shard's services to its components: fetches, pushes, groups and queues.
// The components know nothing about each other or the machine that calls them.
//
//	Shard       the turn's time, timers, responses, messages to other shards, memory
//	Partition   a partition's replica, commit queue, Append and Read, and read budget per turn
//	Part        state that a partition derives from its log
//	Service     a part's work for the whole shard, in the phases of a turn
//	Connection  a client connection's fetches and subscriptions on the shard
//
// Response memory is the one resource that all components compete for. A reader that gets none is
// queued, for its connection's memory quota or for the shard's memory, and resumes in arrival
// order.
//
// # Adding a part
//
//  1. Implement Part in a new package under shard. Write frames with Replica.AppendControl, append
//     batches with Partition.Append, read with Partition.Read, and wait for commits in
//     Partition.Commits.
//  2. Implement the hooks that it needs from part.go.
//  3. Add one entry to partTypes in shard/parts.go, with the part's state section, frame kind, requests
//     and messages. If the part has work for the whole shard, the entry's Service names a function for
//     each phase of a turn.
//  4. Add the frame kind to segment/format and to changesState in segment/compact, and the requests and
//     messages to ring/mail.
//  5. Gate the new section and frame kind on a feature level.
//
// A part of a data partition must be Portable if its state can be large. Add its limits and its state to the
// tables in shard/move_capacity_test.go and shard/move_cost_test.go.
//
// shard/shardtest/counter is an example, and its entry is in shard/export_test.go. The serving copy is
// updated by requests, not by replaying frames. A part that depends on produced batches therefore needs
// both BatchWatcher and a replay of data frames. A partition of __groups or __pulsemq.transactions can
// store only one part.
package port

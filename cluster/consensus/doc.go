// Package consensus implements a node's member of the Raft group that replicates the cluster
// metadata. The group's log is stored as partition 1. Nodes that are not voters are
// learners, so every node has every command in its own log.
//
// A Group is a state machine without goroutines, sockets or a clock. Its owner, the shard of the
// metadata partition, calls it and provides three interfaces:
//
//	                Tick, Step, Propose, ReadIndex
//	                           │
//	Storage  <── Write ──   Group   ── Send ──>  Links
//	         ── Written ──>    │
//	                   Apply, Restore, Done
//	                           │
//	                        Machine
//
// # What the owner has to do
//
//   - Call Tick every 100 ms. Do not make up for missed ticks after a pause, or a process that was
//     suspended would depose a healthy leader.
//   - Store each Write completely and in order, in frames with the index and term of its entries,
//     and call Written once it is durable. If a Write fails, discard the Group and create a new one
//     from the recovered state, as after a crash. A command is the payload of a data frame. The
//     code that stores it sets its batches' offsets, which follow from the earlier entries.
//   - Verify the sender's identity before Step. A node whose data directory was wiped or restored
//     from an older copy has lost entries that it acknowledged, and must not rejoin under its old
//     identity. Where this package can detect that, it returns ErrTailLost.
//   - Never deliver a message sent to or by an earlier run of a node. Dropping a connection's
//     messages when it closes is enough. Messages may be reordered, delayed, duplicated or lost.
//   - On replay, pass in the entries after the last snapshot without applying them. An entry that
//     is durable here is not necessarily committed.
//
// # A slow disk
//
// A member applies only entries that are on its own disk. If the leader's disk is slow or stuck,
// the others commit without it, and once it is a second behind it transfers leadership.
//
// # A data directory without a group
//
// Its log was written by a single node, so all of it is committed. The owner restores the state as
// a single node would, and passes it as the snapshot at the last entry, with this node as the only
// voter. This requires no write.
//
// # Workarounds for the Raft library
//
// When several voters change at once, the new voters may not know that the change was committed, and then nobody
// can win an election. Each voter therefore tells a candidate how much of the log it has applied.
//
// The commit index is written before, or together with, any entries that follow it. Otherwise a node could restart
// with an outdated set of voters and elect itself.
package consensus
